package highlander_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

func TestRequestOfAChildThatIsStoppedIsCanceled(t *testing.T) {
	causes := []error{highlander.ErrShutdown, highlander.ErrMoved, highlander.ErrUnhealthy, highlander.ErrConflict, highlander.ErrLeaseLost}
	for _, cause := range causes {
		ctx, stop := context.WithCancelCause(t.Context())
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			stop(cause)
			<-r.Context().Done()
		}))
		t.Cleanup(server.Close)

		request, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL, nil)
		suite.Must(t, err)
		answer, err := server.Client().Do(request)
		if err == nil {
			_ = answer.Body.Close()
		}
		mustMatch(t, err, context.Canceled, highlander.ErrShutdown, cause)
	}
}

func TestDocumentedLimitsAreThoseOfTheClusters(t *testing.T) {
	if highlander.MaxMessageLen != hooks.MaxMessageLen || highlander.MaxCheckpointLen != hooks.MaxCheckpointLen {
		t.Errorf("the clusters allow messages of %d bytes, and checkpoints of %d", hooks.MaxMessageLen, hooks.MaxCheckpointLen)
	}
}

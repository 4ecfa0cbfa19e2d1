package target

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/test/settest"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestRequestsAboutAJobNameItsSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := func() time.Duration { return time.Duration(time.Now().UnixNano()) }
		node, err := store.New(storetest.NewServer().Open(), store.Options{Name: "a", Logger: suite.Logger(), Clock: clock})
		suite.Must(t, err)
		t.Cleanup(func() { _ = node.Close() })
		suite.Must(t, settest.Serve(t, node, 1, 1).Refresh(t.Context()))

		c := &Cluster{server: node}
		_, moveErr := c.MoveAway(t.Context(), "invoice/000", "")
		for want, err := range map[string]error{"moves only with its set": moveErr, "Set.List": c.Forget(t.Context(), "invoice/000")} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

//go:build unix

package node

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/digest"
	"highlander/internal/test/suite"
)

func TestOnFailureIsKilledAtItsTimeOut(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	var log strings.Builder
	a := NewAlarm(t.Context(), []string{"/bin/sh", "-c", "trap '' TERM; sleep 1000"}, slog.New(slog.NewTextHandler(&log, nil)))
	defer a.Close()
	a.timeout = 100 * time.Millisecond
	a.raise("x", digest.Failed, highlander.Failure{})
	for _, want := range []string{"--on-failure has failed", "it was killed after 100ms"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, log.String())
		}
	}
}

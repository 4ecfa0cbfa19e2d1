//go:build unix

package guard

import (
	"context"
	"log/slog"

	"highlander/internal/hooks"
)

// stuckReport shows why a run can neither go on nor end, in the log and in the status of its id.
type stuckReport struct {
	child context.Context // of the lease's child
	log   *slog.Logger
	shown bool
}

// show logs only the first error. Call it repeatedly all the same, because the result of another run
// of the id may replace the error in the status.
func (s *stuckReport) show(err error) {
	if !s.shown {
		s.log.Error("the command is stuck", "error", err)
	}
	s.shown = true
	hooks.SetStuck(s.child, err)
}

func (s *stuckReport) clear() {
	if s.shown {
		s.shown = false
		hooks.SetStuck(s.child, nil)
	}
}

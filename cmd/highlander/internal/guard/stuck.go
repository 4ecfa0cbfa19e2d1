//go:build unix

package guard

import (
	"context"
	"log/slog"

	"highlander/internal/hooks"
)

// stuckReport shows why a run can neither go on nor end, in the log and in the status of its id.
type stuckReport struct {
	ctx           context.Context // of the lease's child
	logger        *slog.Logger
	logged, shown bool
}

// log logs the first error.
func (s *stuckReport) log(err error) {
	if !s.logged {
		s.logged = true
		s.logger.Error("the command is stuck", "error", err)
	}
}

// show also puts the error into the status. Call it repeatedly, because the result of another run of
// the id may replace it there.
func (s *stuckReport) show(err error) {
	s.log(err)
	s.shown = true
	hooks.SetStuck(s.ctx, err)
}

func (s *stuckReport) clear() {
	if s.shown {
		hooks.SetStuck(s.ctx, nil)
	}
	s.logged, s.shown = false, false
}

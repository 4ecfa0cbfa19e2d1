//go:build unix

package guard

import (
	"context"
	"log/slog"

	"highlander/internal/hooks"
)

// stuckReport reports that a run hangs in its start or cannot be killed. It writes the reason to the
// log, and to the status that the cluster shows for the command's id.
type stuckReport struct {
	ctx           context.Context // the run's context, by which hooks.SetStuck finds the id
	logger        *slog.Logger
	logged, shown bool
}

// log logs err, unless an error has been logged since the last call of clear.
func (s *stuckReport) log(err error) {
	if !s.logged {
		s.logged = true
		s.logger.Error("the command is stuck", "error", err)
	}
}

// show logs err as log does, and also puts it into the id's status. Call it repeatedly while the run is
// stuck, because the result of another run of the same id may overwrite the status.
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

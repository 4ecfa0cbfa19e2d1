package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"highlander/internal/hooks"
)

// stop stops the children of group in reverse order, and waits for all of them. It gives up when
// interrupt is closed; a later call goes on from there.
func (s *supervision) stop(group []*slot, interrupt <-chan struct{}) {
	running := slices.DeleteFunc(slices.Clone(group), func(c *slot) bool { return c.run == nil })
	slices.Reverse(running)
	if i := slices.IndexFunc(running, func(c *slot) bool { return hooks.IsNotifier(c.Service) }); i >= 0 {
		running = slices.Concat(running[:i], running[i+1:], running[i:i+1]) // it reports how the others have ended
	}

	// A singleton that waited for its turn would go on acquiring leases and starting work.
	for _, c := range running {
		if c.singleton != nil {
			s.tell(c)
		}
		c.drain(nil)
	}

	for _, c := range running {
		s.tell(c)
		if s.await(c, s.scope.urgent.Done(), interrupt); isClosed(interrupt) {
			return
		}
	}

	// After an urgent stop this names the children that overrun.
	for _, c := range running {
		s.await(c, nil, interrupt)
	}

	for _, c := range running {
		select {
		case <-c.run.returned:
			_ = s.collect(c) // it logs the error
		case <-interrupt:
			return
		}
	}
}

// tell tells c to stop, unless it was told or has returned.
func (s *supervision) tell(c *slot) {
	cause := cmp.Or(context.Cause(s.scope.urgent), context.Cause(s.ctx))
	if _, ok := cause.(stopCause); !ok {
		cause = ErrShutdown
	}
	if !c.run.hasReturned() && c.run.stop(cause) {
		c.toldAt = time.Now()
		s.scope.stopping.add(c.run, c.path)
	}
}

// await waits until c has returned, its time to stop is up, or one of the channels is closed.
func (s *supervision) await(c *slot, urgent, interrupt <-chan struct{}) {
	if c.overran || c.run.hasReturned() {
		return
	}

	shutdown := c.shutdown()
	select {
	case <-c.run.returned:
	case <-urgent:
	case <-interrupt:
	case <-time.After(shutdown - time.Since(c.toldAt)):
		c.overran = true
		logOverrun(s.log, c.path, shutdown)

		// In any other stop, whoever stops this supervisor is watching the time.
		if cause := context.Cause(s.ctx); cause == nil || errors.Is(cause, ErrMoved) {
			err := fmt.Errorf("%s has not stopped within %v", c.path, shutdown)
			s.scope.overruns.add(c.run, err)
			s.scope.report(treeReport{kind: childIsStuck, err: err})
		}
	}
}

func logOverrun(log *slog.Logger, path string, shutdown time.Duration) {
	log.Warn("supervised child is still running after its time to stop", "child", path, "shutdown", shutdown)
}

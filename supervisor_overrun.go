package highlander

import (
	"context"
	"sync"
	"time"
)

// overrunGrace is how long the supervisor at the top of a program waits for its children after an [ErrOverrun].
// That lets prompt children release their leases. It is short, because the child that has overrun runs beside
// its successor until the program exits.
const overrunGrace = time.Second

// serveOutermost serves a supervisor that has no supervisor above it, and provides scope.abort to all below.
//
// The error bypasses the supervisors in between, because they would first wait for their other children, or
// drop the error if the child was removed or is stopping.
func (s *Supervisor) serveOutermost(ctx context.Context, own scope, started func()) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	urgent, hurry := context.WithCancelCause(own.urgent)
	defer hurry(nil)

	overrun, graceEnded := make(chan error, 1), make(chan struct{})
	var once sync.Once
	own.urgent, own.abort = urgent, func(err error) {
		once.Do(func() {
			overrun <- err
			hurry(ErrShutdown)
			stop()
			time.AfterFunc(overrunGrace, func() { close(graceEnded) })
		})
	}

	sup := newSupervision(ctx, s, own)
	if sup.isTop { // a singleton above would release its lease while the children run
		sup.graceEnded = graceEnded
	}
	err := sup.run(started)
	if len(overrun) > 0 {
		return <-overrun
	}
	return err
}

package highlander

import (
	"context"
	"errors"
	"sync"
	"time"

	"highlander/internal/monitoring"
	"highlander/internal/retry"
)

const (
	// maxForgetCalls limits the concurrent calls of Forget, so that they do not crowd out renewals.
	maxForgetCalls = 16

	// forgetRetryPause follows a call of Forget that the cluster has not answered.
	forgetRetryPause = time.Second

	// forgetGrace is how long a supervisor that has stopped waits for calls of Forget.
	forgetGrace = time.Second
)

// forgetPauses separate the calls of Forget for one id.
var forgetPauses = []time.Duration{100 * time.Millisecond, 900 * time.Millisecond, 4 * time.Second}

// forgetter has the cluster forget the ids of removed children, which status would otherwise report
// as having no holder.
//
// No node knows whether it is the last one to remove an id. Each therefore asks, and the cluster
// refuses while the id is held. Asking once is not enough: when replicas remove an id at the same
// time, it may be on its way to a node that no longer wants it, and all of them are refused.
type forgetter struct {
	children *childList
	calls    chan struct{} // has an element for each call of Forget
	running  sync.WaitGroup

	calling, repeating         context.Context // repeating ends first
	stopCalling, stopRepeating context.CancelFunc
}

// newForgetter returns a forgetter that works until it is closed or ctx ends.
func newForgetter(ctx context.Context, children *childList) *forgetter {
	f := &forgetter{children: children, calls: make(chan struct{}, maxForgetCalls)}
	f.calling, f.stopCalling = context.WithCancel(ctx)
	f.repeating, f.stopRepeating = context.WithCancel(f.calling)
	return f
}

// forgetAll begins to forget the ids of the singletons within a service.
func (f *forgetter) forgetAll(removed Service) {
	walk(removed, func(service monitoring.Service) bool {
		if s, ok := service.(*Singleton); ok {
			if inspector, ok := s.cluster.(Inspector); ok {
				f.running.Go(func() { f.forget(inspector, s.spec.ID) })
			}
		}
		return true
	})
}

func (f *forgetter) forget(inspector Inspector, id string) {
	for pauses := forgetPauses; !f.children.hasID(id); { // it may have been added again
		err := f.call(inspector, id)
		isAnswered := err == nil || errors.Is(err, ErrHeld) || errors.Is(err, ErrUnknownID)

		pause := forgetRetryPause
		switch {
		case errors.Is(err, ErrClosed), errors.Is(err, errors.ErrUnsupported), isAnswered && len(pauses) == 0:
			return
		case isAnswered:
			pause, pauses = pauses[0], pauses[1:]
		}
		if !retry.Sleep(f.repeating, pause) {
			return
		}
	}
}

func (f *forgetter) call(inspector Inspector, id string) error {
	f.calls <- struct{}{}
	defer func() { <-f.calls }()
	ctx, cancel := context.WithTimeout(f.calling, releaseWithin)
	defer cancel()
	return inspector.Forget(ctx, id)
}

// close repeats no call any more, and waits for those that are due.
func (f *forgetter) close() {
	defer f.stopCalling()
	defer time.AfterFunc(forgetGrace, f.stopCalling).Stop()
	f.stopRepeating()
	f.running.Wait()
}

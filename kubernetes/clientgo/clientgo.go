// Package clientgo migrates a program from client-go's leader election to Highlander with rolling
// deploys, so that there are never two leaders.
//
// Replicas that use client-go and replicas that use Highlander do not see each other. So first
// deploy an intermediate version of the program that holds both locks: see [Hold], and
// docs/go/client-go.md.
package clientgo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"highlander"
)

// releaseTimeout limits the release of the lock, which counts towards the child's Shutdown.
const releaseTimeout = time.Second

// Hold returns a copy of spec whose Service runs only while this replica also holds lock. Pass the
// Lock and the LeaseDuration of the program's [leaderelection.LeaderElectionConfig] as lock and
// leaseDuration. The identity of lock must be unique among the replicas, and nothing else in the
// program may use lock.
//
// The node that holds Highlander's lease waits for lock, runs the child, and releases lock after
// the child has returned. If lock cannot be renewed, the child is told to stop with a cause that
// matches [highlander.ErrLeaseLost], early enough that it has spec.Shutdown to return before
// another replica may take lock. The child runs again when this node has regained lock.
//
// Hold returns an error only for an invalid argument. leaseDuration must be a whole number of
// seconds, at least 3 seconds, and at least twice spec.Shutdown.
func Hold(spec highlander.ChildSpec, lock resourcelock.Interface, leaseDuration time.Duration) (highlander.ChildSpec, error) {
	shutdown := cmp.Or(spec.Shutdown, highlander.DefaultShutdown)
	switch {
	case spec.Service == nil:
		return spec, errors.New("ChildSpec.Service is nil")
	case lock == nil:
		return spec, errors.New("the lock is nil")
	case lock.Identity() == "":
		return spec, errors.New("the lock has no identity; set LockConfig.Identity to a name that is unique among the replicas")
	case leaseDuration < 3*time.Second || leaseDuration%time.Second != 0:
		return spec, fmt.Errorf("leaseDuration is %v; whole seconds, at least 3s, are allowed", leaseDuration)
	case shutdown > leaseDuration/2:
		return spec, fmt.Errorf("ChildSpec.Shutdown is %v; at most half of leaseDuration, %v, is allowed", shutdown, leaseDuration/2)
	}
	spec.Service = &holder{child: spec.Service, lock: lock, leaseDuration: leaseDuration, shutdown: shutdown}
	return spec, nil
}

// holder is a Service that runs its child while it holds a lock of client-go.
type holder struct {
	child         highlander.Service
	lock          resourcelock.Interface
	leaseDuration time.Duration
	shutdown      time.Duration
}

var errLockLost = fmt.Errorf("the client-go lock was not renewed: %w", highlander.ErrLeaseLost)

// Serve implements highlander.Service.
func (h *holder) Serve(ctx context.Context) error {
	for {
		if err := h.serveTerm(ctx); !errors.Is(err, errLockLost) || ctx.Err() != nil {
			return err
		}
	}
}

// serveTerm waits for the lock, and runs the child once.
func (h *holder) serveTerm(ctx context.Context) error {
	term, endTerm := context.WithCancelCause(ctx)
	defer endTerm(nil)
	lock := &timedLock{
		Interface: h.lock,
		safeFor:   h.leaseDuration*98/100 - h.shutdown, // 2 % for clocks that run at different rates
		onExpiry:  func() { endTerm(errLockLost) },
		route:     routeOf(h.lock),
	}
	leading := make(chan struct{})
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: h.leaseDuration,
		RenewDeadline: h.leaseDuration * 2 / 3,
		RetryPeriod:   h.leaseDuration / 15,
		// ReleaseOnCancel stays off: after a failed renewal it releases the lock while the child runs.
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { close(leading) },
			OnStoppedLeading: lock.onExpiry,
		},
	})
	if err != nil {
		return err
	}

	// The elector outlives ctx, so that the lock is renewed while the child stops.
	electing, stopElecting := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		elector.Run(electing)
	}()
	defer func() {
		lost := errors.Is(context.Cause(term), highlander.ErrLeaseLost)
		stopElecting()
		<-stopped
		lock.stopTimer()
		if !lost { // otherwise the server is probably away, and there is no time to wait for it
			h.release(ctx)
		}
	}()

	select {
	case <-leading:
	case <-term.Done():
	}
	if term.Err() != nil {
		return context.Cause(term)
	}
	err = h.child.Serve(term)
	if cause := context.Cause(term); errors.Is(cause, errLockLost) {
		return cause
	}
	return err
}

// release frees the lock if this replica has it. After an error the others wait until it expires.
func (h *holder) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	for {
		record, _, err := h.lock.Get(ctx)
		if err != nil || record.HolderIdentity != h.lock.Identity() {
			return
		}
		record.HolderIdentity, record.LeaseDurationSeconds = "", 1
		if err := h.lock.Update(ctx, *record); !apierrors.IsConflict(err) { // a cancelled renewal may arrive late
			return
		}
	}
}

// Package elect answers "am I the leader?" for a program that highlander does not run.
//
// Nothing can stop that program, so each yes is a promise for a limited time, which counts from
// when the program sent its request. Three rules keep the promises of two nodes apart:
//
//  1. A yes ends before the lease can. A node that was frozen for that long says no.
//  2. A holder releases its lease only when its last yes has run out.
//  3. A new holder waits for [MaxYes] before its first yes, unless the checkpoint says that rule 2
//     was followed. The lease of a killed node may be handed over at once, while its program lives.
package elect

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
	"highlander/internal/sys/boottime"
)

const (
	// MaxYes is how long a yes holds at most. Nodes of the last release rely on it for rule 3, so it
	// must not grow.
	MaxYes = time.Second

	// StopTime is how long [Elector.Serve] may take to return.
	StopTime = MaxYes + saveTimeout + 500*time.Millisecond

	saveTimeout   = 500 * time.Millisecond
	renewInterval = 100 * time.Millisecond
)

// The checkpoints of an id.
const (
	answering = "elect: answering" // a yes may hold
	silent    = "elect: silent"    // every yes has run out
)

var errFrozen = errors.New("highlander was frozen")

// Elector is the child of a sidecar's singleton. Set its fields before it is used.
type Elector struct {
	// Deadline returns the time before which no other node starts, even if this one freezes now.
	Deadline func(highlander.LeaseInfo) time.Time

	// Lead is called when this node begins to say yes. It must return when its context ends.
	Lead func(context.Context)

	Log *slog.Logger

	mu       sync.Mutex
	leading  context.Context // has the lease, and ends with the last yes; nil before the first
	deadline time.Duration   // the last result of Deadline, by [boottime.Now]
	promised time.Duration   // the end of the last yes, by the same clock
}

// AnswersWhoLeads implements hooks.Elector.
func (*Elector) AnswersWhoLeads() {}

// Serve says yes for as long as the rules allow. It implements [highlander.Service].
func (e *Elector) Serve(ctx context.Context) error {
	info, _ := highlander.FromContext(ctx)
	e.mu.Lock()
	e.deadline = e.nextDeadline(info)
	e.mu.Unlock()

	term, end := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { end(e.renewDeadline(term, info)) })
	err := e.serveTerm(term, info)
	end(nil)
	renewing.Wait()

	if ctx.Err() == nil && errors.Is(context.Cause(term), errFrozen) {
		e.Log.Warn("highlander was frozen, and answers no until it knows who leads")
		node.AwaitLease(ctx)
		err = errFrozen
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (e *Elector) serveTerm(ctx context.Context, info highlander.LeaseInfo) error {
	marked, err := e.awaitPredecessor(ctx, info)
	if err != nil {
		return err
	}

	e.mu.Lock()
	e.leading = ctx
	e.mu.Unlock()
	e.Log.Info("this node leads", "token", info.Token())
	e.Lead(ctx)
	<-ctx.Done()

	e.awaitLastYes()
	if marked && hooks.IsHeld(info) && !errors.Is(context.Cause(ctx), errFrozen) { // else another node may say yes
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
		defer cancel()
		_ = info.Save(ctx, []byte(silent)) // without it, the next holder waits
	}
	return nil
}

// awaitPredecessor returns when no yes of an earlier holder can hold. It reports whether it has marked
// the checkpoint, which it leaves alone if that is another program's or the cluster has none.
func (e *Elector) awaitPredecessor(ctx context.Context, info highlander.LeaseInfo) (marked bool, err error) {
	over := time.After(MaxYes)
	data, err := info.Load(ctx)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return false, err
	}

	last := string(data)
	mayOverwrite := last == "" || last == answering || last == silent
	if marked = err == nil && mayOverwrite; marked {
		if err := info.Save(ctx, []byte(answering)); err != nil {
			return false, err
		}
	}
	if last == silent {
		return marked, nil
	}

	select {
	case <-over:
		return marked, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// awaitLastYes returns when the last yes has run out. The context of the term has ended.
func (e *Elector) awaitLastYes() {
	e.mu.Lock()
	promised := e.promised
	e.mu.Unlock()
	time.Sleep(promised - boottime.Now())
}

// renewDeadline moves the deadline on until ctx ends, or returns errFrozen if it has passed.
func (e *Elector) renewDeadline(ctx context.Context, info highlander.LeaseInfo) error {
	for retry.Sleep(ctx, renewInterval) {
		next := e.nextDeadline(info) // before the check, as the process may freeze between the two

		e.mu.Lock()
		passed := boottime.Now() >= e.deadline
		if !passed {
			e.deadline = next
		}
		e.mu.Unlock()

		if passed {
			return errFrozen
		}
	}
	return nil
}

func (e *Elector) nextDeadline(info highlander.LeaseInfo) time.Duration {
	now := boottime.Now()
	return now + boottime.Until(e.Deadline(info))
}

// promise gives a yes, and returns its lease and how long it holds: zero for a no.
func (e *Elector) promise() (highlander.LeaseInfo, time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()

	now := boottime.Now()
	info, valid := e.validAt(now)
	if valid > 0 {
		e.promised = max(e.promised, now+valid)
	}
	return info, valid
}

// Leads reports whether the answer would be yes. It promises nothing.
func (e *Elector) Leads() bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	_, valid := e.validAt(boottime.Now())
	return valid > 0
}

// validAt returns how long a yes could hold, in whole milliseconds. The caller holds mu.
func (e *Elector) validAt(now time.Duration) (highlander.LeaseInfo, time.Duration) {
	if e.leading == nil || e.leading.Err() != nil {
		return highlander.LeaseInfo{}, 0
	}
	info, _ := highlander.FromContext(e.leading)
	if !hooks.IsHeld(info) {
		return info, 0
	}
	return info, max(0, min(MaxYes, e.deadline-now)).Truncate(time.Millisecond)
}

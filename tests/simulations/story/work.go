package story

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
)

// expiryMargin is how long before the expiry of its lease a slow child returns.
const expiryMargin = 50 * time.Millisecond

func (p *process) beginRun(ctx context.Context, id string) *Run {
	lease, _ := highlander.FromContext(ctx)
	run := &Run{
		Span:       Span{now(), Never},
		ID:         id,
		Process:    p.Process,
		Token:      lease.Token(),
		LeaseSince: lease.Since.Sub(epoch),
		Told:       Never,
		TimeLeft:   Never,
	}
	p.record(func(j *Journal) {
		if tick := cron.TickOf(ctx); !tick.IsZero() {
			run.Tick, run.PastTick = j.tickOf(tick), min(tick.Sub(epoch), 0)
		}
		j.Runs = append(j.Runs, run)
		run.Number = len(j.Runs)
	})
	return run
}

// work is the body of every child. It returns result after d, or nil if it is told to stop first.
func (p *process) work(ctx context.Context, c Child, run *Run, d time.Duration, result error) error {
	lease, _ := highlander.FromContext(ctx)
	if c.Checkpoint {
		p.useCheckpoint(ctx, lease, run)
	}

	// The jitter keeps a run from ending in the instant in which it is told to stop. The child
	// and the product could then disagree on which came first.
	ending := Returned
	switch {
	case !retry.Sleep(ctx, d+rand.N(time.Millisecond)):
		ending, result = Stopped, nil
		p.recordTold(ctx, lease, run)
		if c.IgnoresLoss && isClosed(lease.Done()) {
			retry.Sleep(p.alive, d-(now()-run.From))
			break
		}
		windDown(lease, c.StopTime)
	case result != nil:
		ending = Failed
	}

	lost := isClosed(lease.Done())
	p.record(func(*Journal) { run.To, run.Ending, run.LeaseLost = now(), ending, lost })
	return result
}

func (p *process) recordTold(ctx context.Context, lease highlander.LeaseInfo, run *Run) {
	expires := lease.Expires()
	p.record(func(*Journal) {
		run.Told, run.Cause = now(), context.Cause(ctx)
		if !expires.IsZero() {
			run.TimeLeft = time.Until(expires)
		}
	})
}

// windDown takes d, but returns before a lease that is lost expires.
func windDown(lease highlander.LeaseInfo, d time.Duration) {
	end := time.Now().Add(d)
	select {
	case <-time.After(d):
	case <-lease.Done():
		time.Sleep(min(time.Until(end), time.Until(lease.Expires())-expiryMargin))
	}
}

// useCheckpoint loads the checkpoint, and replaces it with the number of the run.
func (p *process) useCheckpoint(ctx context.Context, lease highlander.LeaseInfo, run *Run) {
	loaded := 0
	data, err := lease.Load(ctx)
	if err == nil && len(data) > 0 {
		loaded, err = strconv.Atoi(string(data))
	}
	if err == nil {
		err = lease.Save(ctx, []byte(strconv.Itoa(run.Number)))
	}

	p.record(func(*Journal) {
		run.Loaded, run.Saved = loaded, err == nil
		if ctx.Err() == nil && !errors.Is(err, highlander.ErrShutdown) {
			run.CheckpointErr = err
		}
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

package cron

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"highlander"
	"highlander/internal/child"
	"highlander/internal/cronline"
	"highlander/internal/safeerr"
)

// attemptEnd is how one call of Job.Run has ended.
type attemptEnd struct {
	outcome    Outcome
	took       time.Duration
	cause      string
	byOperator bool // the cause is [cronline.ErrStopped]
	background Background
	evidence   child.Evidence
}

// attempt is one call of Job.Run, as its holder sees it.
type attempt struct {
	run  entry // at the start; with the outcome of its command once it is in the background
	stop context.CancelCauseFunc

	// ends gets the result. If that has BackgroundRunning, the end of the background work follows.
	ends         chan attemptEnd
	inBackground bool // the holder has received such a result
}

// startAttempt calls Job.Run in a goroutine, which calls wake after each send to attempt.ends.
func (p *plan) startAttempt(ctx context.Context, run entry, wake func()) *attempt {
	ctx, stop := context.WithCancelCause(context.WithValue(ctx, tickKey{}, run.Tick.time().In(p.Zone)))
	ends := make(chan attemptEnd, 2)
	go func() {
		defer stop(nil) // ends goroutines that Run leaves behind
		p.runOnce(ctx, func(end attemptEnd) {
			ends <- end
			wake()
		})
	}()
	return &attempt{run: run, stop: stop, ends: ends}
}

// runOnce calls Job.Run, and reports how it has ended.
func (p *plan) runOnce(ctx context.Context, report func(attemptEnd)) {
	if p.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, p.Timeout, ErrTimeout)
		defer cancel()
	}

	started := time.Now()
	end := func(err error, background Background) {
		err = safeerr.Of(err)
		stopped := context.Cause(ctx)
		outcome, cause := p.judge(stopped, err)
		report(attemptEnd{
			outcome:    outcome,
			took:       time.Since(started),
			cause:      safeerr.HidePasswords(cause),
			byOperator: errors.Is(stopped, cronline.ErrStopped),
			background: background,
			evidence:   child.EvidenceOf(err),
		})
	}

	err := errors.New("the run called runtime.Goexit, as t.FailNow does")
	defer func() {
		if value := recover(); value != nil {
			err = &highlander.PanicError{Value: value}
			p.Logger.Error("run panicked", "id", p.ID, "error", err, "stack", string(debug.Stack()))
		}
		end(err, "")
	}()
	err = p.Run(cronline.WithBackground(ctx, func(err error) { end(err, BackgroundRunning) }))
}

// judge returns the outcome of an attempt that returned err. If it was told to stop, nil does
// not mean that its work is done.
func (p *plan) judge(stopped, err error) (outcome Outcome, cause string) {
	switch {
	case stopped == ErrTimeout:
		return TimedOut, fmt.Sprintf("stopped after %v", p.Timeout)
	case stopped != nil:
		return Interrupted, stopped.Error()
	case err == nil:
		return Succeeded, ""
	case errors.Is(err, ErrInterrupted):
		return Interrupted, fmt.Sprint(err)
	}
	return Failed, fmt.Sprint(err) // unlike err.Error, it survives a nil pointer in err
}

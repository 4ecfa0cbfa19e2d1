//go:build linux

package guard

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

// fakeGuard records what a run does to it. It never reports by itself, like a frozen guard.
type fakeGuard struct {
	deadlines []guardproc.Instant
	reports   chan guardproc.Message // closed when it is killed
}

func (g *fakeGuard) send(m guardproc.Message) {
	if m.Kind == guardproc.MsgDeadline {
		g.deadlines = append(g.deadlines, m.Deadline)
	}
}

func (g *fakeGuard) kill() { close(g.reports) }

// startFakeRun returns a run that waits for the report of the start. Its deadline is an hour away.
func startFakeRun() (*commandRun, *fakeGuard) {
	g := &fakeGuard{reports: make(chan guardproc.Message, 1)}
	task := Task{Command: Command{Shutdown: time.Minute}, Deadline: inAnHour}
	r := &commandRun{task: task, guard: g, log: discard, deadline: guardproc.InstantOf(inAnHour())}
	r.start(nil, "")
	return r, g
}

func passedDeadline() guardproc.Instant { return guardproc.InstantOf(time.Now().Add(-time.Second)) }

func TestGuardIsKilledWhenItsReportIsLate(t *testing.T) {
	type event func(*commandRun)
	started := func(r *commandRun) { r.onStarted(0) }
	stop := (*commandRun).onStop
	expire := func(r *commandRun) { r.deadline = passedDeadline(); r.onCheck() }

	for name, tc := range map[string]struct {
		events []event
		limit  time.Duration
		err    error
	}{
		"start":                     {nil, startGrace, ErrGuardDied},
		"stop":                      {[]event{started, stop}, time.Minute + stopGrace, ErrGuardDied},
		"stop before the start":     {[]event{stop, started}, time.Minute + stopGrace, ErrGuardDied},
		"deadline":                  {[]event{started, expire}, guardproc.CheckInterval, ErrDeadline},
		"deadline before the start": {[]event{expire, started}, guardproc.CheckInterval, ErrDeadline},
		"deadline before the stop":  {[]event{started, expire, stop}, guardproc.CheckInterval, ErrDeadline},
		"deadline during the stop":  {[]event{started, stop, expire}, guardproc.CheckInterval, ErrDeadline},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, g := startFakeRun()
				for _, happen := range tc.events {
					happen(r)
				}
				defer time.AfterFunc(time.Hour, g.kill).Stop() // ends a run without a limit

				begin := time.Now()
				_, err := r.wait(t.Context(), g.reports)
				if took := time.Since(begin); took != tc.limit || !errors.Is(err, tc.err) {
					t.Errorf("the run ended after %v with %v, want %v and %v", took, err, tc.limit, tc.err)
				}
			})
		})
	}
}

func TestGuardOwesNoReportWhileTheCommandRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, g := startFakeRun()
		r.onStarted(0)
		time.AfterFunc(2*startGrace, func() { g.reports <- guardproc.Message{Kind: guardproc.MsgGone} })
		if _, err := r.wait(t.Context(), g.reports); err != nil {
			t.Error(err)
		}
	})
}

func TestDeadlineIsSentOnlyWhenItHasChanged(t *testing.T) {
	r, g := startFakeRun()
	for _, tc := range []struct {
		move time.Duration
		sent bool
	}{
		{0, false},
		{deadlineTolerance / 2, false},
		{-deadlineTolerance / 2, false},
		{2 * deadlineTolerance, true},
		{-2 * deadlineTolerance, true},
		{time.Second, true},
		{-2 * time.Hour, true},
	} {
		before := r.deadline
		next := before + guardproc.Instant(tc.move)
		g.deadlines = nil
		r.moveDeadline(next)

		want, wantSent := before, []guardproc.Instant(nil)
		if tc.sent {
			want, wantSent = next, []guardproc.Instant{next}
		}
		if r.deadline != want || !slices.Equal(g.deadlines, wantSent) {
			t.Errorf("after a move by %v the deadline is %v and %v was sent, want %v and %v", tc.move, r.deadline, g.deadlines, want, wantSent)
		}
	}
}

func TestPassedDeadlineIsNotExtended(t *testing.T) {
	r, g := startFakeRun()
	r.deadline = passedDeadline()
	r.onCheck()
	if len(g.deadlines) > 0 || !r.deadline.Passed() {
		t.Errorf("the guard was sent %v, and the deadline is %v", g.deadlines, r.deadline)
	}
}

func TestDeadlineThatPassesDuringTheCheckIsNotExtended(t *testing.T) {
	current := guardproc.InstantOf(time.Now().Add(10 * time.Millisecond))
	frozen := func() time.Time {
		for !current.Passed() {
			time.Sleep(time.Millisecond)
		}
		return inAnHour()
	}
	if _, ok := nextDeadline(current, frozen); ok {
		t.Error("the deadline was extended")
	}
}

func TestRunFailsIfEitherSideSawTheDeadlinePass(t *testing.T) {
	r, _ := startFakeRun()
	if _, err := r.onGone(guardproc.Message{Expired: true}); !errors.Is(err, ErrDeadline) {
		t.Errorf("the guard saw it, and the run ended with %v", err)
	}
	r.deadline = passedDeadline()
	if _, err := r.onGone(guardproc.Message{}); !errors.Is(err, ErrDeadline) {
		t.Errorf("highlander saw it, and the run ended with %v", err)
	}
}

func TestBackgroundProcessesAreReportedOnlyIfTheyMayKeepRunning(t *testing.T) {
	for name, tc := range map[string]struct{ stopped, exitedLate, deadlinePassed, want bool }{
		"they may":                    {want: true},
		"the context has ended":       {stopped: true},
		"the guard saw the deadline":  {exitedLate: true},
		"highlander saw the deadline": {deadlinePassed: true},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := startFakeRun()
			reported := false
			r.task.Background = func(Exit) { reported = true }
			ctx, stop := context.WithCancel(t.Context())
			defer stop()

			r.onExited(Exit{BeforeDeadline: !tc.exitedLate}, true)
			if tc.stopped {
				stop()
			}
			if tc.deadlinePassed {
				r.deadline = passedDeadline()
			}
			r.onBackgroundDue(ctx)
			if reported != tc.want {
				t.Errorf("reported: %v, want %v", reported, tc.want)
			}
		})
	}
}

//go:build linux

package guard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/hooks"
)

// fakeGuard never reports by itself, like a frozen guard.
type fakeGuard struct {
	killed, unkillable bool
	shared             bool                   // it runs other commands
	reports            chan guardproc.Message // closed when it is killed
}

func (g *fakeGuard) send(guardproc.Message)   {}
func (g *fakeGuard) hasStartedCommands() bool { return g.shared }
func (g *fakeGuard) cleanUp() error           { return ErrGuardDied }

func (g *fakeGuard) isDead() bool { return g.killed }

func (g *fakeGuard) kill() {
	g.killed = true
	if !g.unkillable {
		close(g.reports)
	}
}

// startFakeRun returns a run that waits for the report of the start. Its deadline is an hour away.
func startFakeRun() (*commandRun, *fakeGuard) {
	g := &fakeGuard{reports: make(chan guardproc.Message, 1)}
	task := Task{Command: Command{Shutdown: time.Minute}, Deadline: inAnHour, Logger: discard}
	r := &commandRun{task: task, guard: g, log: discard, deadline: newDeadline(inAnHour), startDue: time.After(startGrace)}
	return r, g
}

func passedDeadline() guardproc.Instant { return guardproc.InstantOf(time.Now().Add(-time.Second)) }

func TestGuardIsKilledWhenItsReportIsLate(t *testing.T) {
	type event func(*commandRun)
	started := func(r *commandRun) { r.onStarted(0) }
	stop := func(r *commandRun) { r.onStop(nil) }
	expire := func(r *commandRun) { r.deadline.set(passedDeadline()); r.deadline.renew() }
	killed := (*commandRun).onKilling
	shared := func(r *commandRun) { r.guard.(*fakeGuard).shared = true }

	for name, tc := range map[string]struct {
		events []event
		limit  time.Duration
		err    error
	}{
		"start":                       {nil, startGrace, ErrGuardDied},
		"start beside other commands": {[]event{shared}, 2 * time.Minute, ErrGuardDied},
		"silence after SIGKILL":       {[]event{started, expire, killed}, stopGrace, ErrDeadline},
		"stop":                        {[]event{started, stop}, time.Minute + stopGrace, ErrGuardDied},
		"stop before the start":       {[]event{stop, started}, time.Minute + stopGrace, ErrGuardDied},
		"deadline":                    {[]event{started, expire}, guardproc.CheckInterval, ErrDeadline},
		"deadline before the start":   {[]event{expire, started}, guardproc.CheckInterval, ErrDeadline},
		"deadline before the stop":    {[]event{started, expire, stop}, guardproc.CheckInterval, ErrDeadline},
		"deadline during the stop":    {[]event{started, stop, expire}, guardproc.CheckInterval, ErrDeadline},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, g := startFakeRun()
				for _, happen := range tc.events {
					happen(r)
				}
				defer time.AfterFunc(2*time.Minute, func() { close(g.reports) }).Stop() // ends a run without a limit

				begin := time.Now()
				_, err := r.wait(t.Context(), g.reports)
				if took := time.Since(begin); took != tc.limit || !errors.Is(err, tc.err) {
					t.Errorf("the run ended after %v with %v, want %v and %v", took, err, tc.limit, tc.err)
				}
			})
		})
	}
}

func TestStartThatHangsBesideOtherCommandsShowsInTheStatusUntilItSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, g := startFakeRun()
		g.shared = true
		g.reports <- guardproc.Message{Kind: guardproc.MsgHanging, BlockedPath: "/home/app"}
		holder := newFakeHolder()
		go func() {
			defer close(g.reports)
			if err := <-holder.stuck; !strings.Contains(fmt.Sprint(err), "hung for 10s at /home/app") {
				t.Errorf("the status has the error %v", err)
			}
			g.reports <- guardproc.Message{Kind: guardproc.MsgStarted}
			if err := <-holder.stuck; err != nil {
				t.Errorf("after the start, the status has the error %v", err)
			}
		}()
		if _, err := r.wait(hooks.WithHolder(t.Context(), holder), g.reports); err != ErrGuardDied {
			t.Errorf("the run ended with %v", err)
		}
	})
}

func TestStartThatHangsIsReportedThoughItsGuardDoesNotDie(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, g := startFakeRun()
		g.unkillable = true
		g.reports <- guardproc.Message{Kind: guardproc.MsgHanging, BlockedPath: "/home/app"}
		holder, calls := newFakeHolder(), 0
		r.task.Hanging = func() { calls++ }
		time.AfterFunc(time.Minute+time.Second, func() {
			if len(holder.stuck) == 0 {
				t.Error("the status shows nothing")
			}
			r.deadline.set(passedDeadline())
			close(g.reports)
		})
		if _, err := r.wait(hooks.WithHolder(t.Context(), holder), g.reports); err != (hangError{"/home/app"}) || calls != 1 {
			t.Errorf("the run ended with %v, after %d calls of Hanging", err, calls)
		}
	})
}

func TestDaemonsOfADeadGuardAreNamed(t *testing.T) {
	r, g := startFakeRun()
	var log strings.Builder
	r.task.Logger = slog.New(slog.NewTextHandler(&log, nil))
	g.reports <- guardproc.Message{Kind: guardproc.MsgDetached, Processes: []guardproc.Process{{PID: 7, Name: "gpg-agent"}}}
	g.kill()
	if _, err := r.wait(t.Context(), g.reports); err != ErrGuardDied || !strings.Contains(log.String(), "7 (gpg-agent)") {
		t.Errorf("the run ended with %v, and the log has %q", err, log.String())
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

func TestDeadlineMovesOnlyWhenItHasChanged(t *testing.T) {
	d := newDeadline(inAnHour)
	for _, tc := range []struct {
		move  time.Duration
		moved bool
	}{
		{0, false},
		{deadlineTolerance / 2, false},
		{-deadlineTolerance / 2, false},
		{2 * deadlineTolerance, true},
		{-2 * deadlineTolerance, true},
		{time.Second, true},
		{-2 * time.Hour, true},
	} {
		want, next := d.get(), d.get()+guardproc.Instant(tc.move)
		if tc.moved {
			want = next
		}
		if moved := d.move(next); moved != tc.moved || d.get() != want {
			t.Errorf("a move by %v returns %v and leaves %v, want %v and %v", tc.move, moved, d.get(), tc.moved, want)
		}
	}
}

func TestDeadlineThatPassesDuringTheCheckIsNotExtended(t *testing.T) {
	d := newDeadline(func() time.Time { return time.Now().Add(10 * time.Millisecond) })
	d.read = func() time.Time {
		for !d.passed() { // highlander is frozen
			time.Sleep(time.Millisecond)
		}
		return inAnHour()
	}
	if _, moved := d.renew(); moved || !d.passed() {
		t.Error("the deadline was extended")
	}
}

func TestRunFailsIfEitherSideSawTheDeadlinePass(t *testing.T) {
	r, _ := startFakeRun()
	if _, err := r.onGone(guardproc.Message{Expired: true}); !errors.Is(err, ErrDeadline) {
		t.Errorf("the guard saw it, and the run ended with %v", err)
	}
	r.deadline.set(passedDeadline())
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
				r.deadline.set(passedDeadline())
			}
			r.onBackgroundDue(ctx)
			if reported != tc.want {
				t.Errorf("reported: %v, want %v", reported, tc.want)
			}
		})
	}
}

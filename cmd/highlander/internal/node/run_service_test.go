package node

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestResultOfACommand(t *testing.T) {
	failed, other := guard.Exit{Code: 3}, errors.New("other")
	for name, test := range map[string]struct {
		restart    RestartPolicy
		exit       guard.Exit
		err, cause error

		code int // of highlander
		want string
	}{
		"done":                       {},
		"failed":                     {exit: failed, want: "the command exited with code 3"},
		"unhealthy":                  {exit: failed, cause: highlander.ErrUnhealthy},
		"failed, no restart":         {restart: "no", exit: failed, code: 3, want: "the command exited with code 3"},
		"frozen":                     {exit: failed, err: guard.ErrDeadline, want: guard.ErrDeadline.Error()},
		"frozen, then shut down":     {exit: failed, err: guard.ErrDeadline, cause: highlander.ErrShutdown, code: 3, want: "the command exited with code 3"},
		"too slow to stop":           {exit: failed, err: guard.ErrDeadline, cause: highlander.ErrLeaseLost},
		"moved":                      {exit: failed, cause: highlander.ErrMoved},
		"guard died":                 {exit: failed, err: guard.ErrGuardDied, want: guard.ErrGuardDied.Error()},
		"guard died in the shutdown": {exit: failed, err: guard.ErrGuardDied, cause: highlander.ErrShutdown, code: 3, want: "the command exited with code 3"},
		"not started":                {err: other, cause: highlander.ErrShutdown, want: "other"},
	} {
		s := &commandService{restart: cmp.Or(test.restart, RestartOnFailure)}
		err := s.result(test.exit, test.exit, test.err, test.cause)
		if s.exit.Code != test.code || (err == nil) != (test.want == "") || err != nil && err.Error() != test.want {
			t.Errorf("%s: exit code %d, error %v", name, s.exit.Code, err)
		}
	}
}

func TestExitWithZeroIsAFailureOnlyIfAWorkerExitsAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		restart         RestartPolicy
		minRunTime, ran time.Duration
		stop            error
		fails           bool
	}{
		"at once":          {restart: RestartAlways, minRunTime: 10 * time.Second, fails: true},
		"after two s":      {restart: RestartAlways, minRunTime: 10 * time.Second, ran: 2 * time.Second, fails: true},
		"after its rounds": {restart: RestartAlways, minRunTime: 10 * time.Second, ran: 10 * time.Second},
		"shut down":        {restart: RestartAlways, minRunTime: 10 * time.Second, stop: highlander.ErrShutdown},
		"moved":            {restart: RestartAlways, minRunTime: 10 * time.Second, stop: highlander.ErrMoved},
		"done":             {restart: RestartOnFailure, minRunTime: 10 * time.Second},
		"under run":        {restart: RestartAlways},
	} {
		input := guard.NewInput(nil)
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancelCause(t.Context())
			defer stop(nil)
			s := &commandService{restart: test.restart, minRunTime: test.minRunTime, input: input, output: func() string { return "why" }}
			s.starved = func(_, _ error) error { return nil }
			s.run = func(context.Context) (guard.Exit, error) {
				time.Sleep(test.ran)
				if test.stop != nil {
					stop(test.stop)
				}
				return guard.Exit{BeforeDeadline: true}, nil
			}
			if err := s.Serve(ctx); (err != nil) != test.fails || test.fails && hooks.EvidenceOf(err).Output != "why" {
				t.Errorf("%s: the error is %v", name, err)
			}
		})
		input.Close()
	}
}

func TestSecondSignalKillsNoCommandOnANodeThatWaits(t *testing.T) {
	var log strings.Builder
	stopped := false
	r := &runner{program: new(program), stop: func(error) { stopped = true }, log: slog.New(slog.NewTextHandler(&log, nil))}
	policy := r.signalPolicy(func(error) {})
	policy.Stop(syscall.SIGTERM)
	policy.Kill(syscall.SIGTERM)
	if !stopped || strings.Contains(log.String(), "second") {
		t.Errorf("stopped: %v; the log is\n%s", stopped, log.String())
	}
}

// The node outlasts its singleton while --on-failure runs. Giving up then would replace the exit code.
func TestWaitGivesUpOnTheClusterOnlyWhileTheNodeWaits(t *testing.T) {
	for state, want := range map[highlander.State]bool{highlander.Waiting: true, highlander.Stopping: false, highlander.Idle: false} {
		synctest.Test(t, func(t *testing.T) {
			gaveUp := false
			observe := outageLimiter(answerTimeout, func() { gaveUp = true })
			time.Sleep(answerTimeout)
			if observe(highlander.Status{State: state}); gaveUp != want {
				t.Errorf("in the state %v, gave up is %v", state, gaveUp)
			}
		})
	}
}

type readOnlyStore struct{ store.Store }

func (readOnlyStore) Swap(context.Context, ...store.Record) error { return fs.ErrPermission }

func TestWaitGivesUpOnAServerThatRefusesWrites(t *testing.T) {
	for name, test := range map[string]struct{ readOnly, queued, want bool }{
		"refused":          {readOnly: true, queued: true, want: true},
		"accepted":         {queued: true},
		"during --only-if": {},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s store.Store = storetest.NewServer().Open()
			if test.readOnly {
				s = readOnlyStore{s}
			}
			start := time.Now()
			cluster, err := store.New(s, store.Options{Logger: slog.New(slog.DiscardHandler), Clock: func() time.Duration { return time.Hour + time.Since(start) }})
			suite.Must(t, err)
			defer func() { _ = cluster.Close() }() // it may fail without the right to write

			gaveUp := false
			r := &runner{cfg: RunConfig{WaitLimited: true}, stop: func(error) { gaveUp = true }}
			onEvent, err := r.eventObserver()
			suite.Must(t, err)
			observers := r.statusObservers(t.Context(), cluster)
			if test.queued {
				onEvent(highlander.Event{Kind: highlander.EventWaiting})
				go func() { _, _ = cluster.Acquire(t.Context(), "id", highlander.AcquireOptions{}) }()
			}
			time.Sleep(answerTimeout)
			for _, observe := range observers {
				observe(highlander.Status{State: highlander.Waiting, Known: true})
			}
			if gaveUp != test.want {
				t.Errorf("%s: gave up is %v", name, gaveUp)
			}
		})
	}
}

package runner

import (
	"cmp"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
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

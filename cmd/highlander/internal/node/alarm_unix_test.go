//go:build unix

package node

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/internal/ops/alarm"
	"highlander/internal/test/suite"
)

func TestOnFailureIsKilledAtItsTimeOut(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	var log strings.Builder
	hangs := AlarmConfig{OnFailure: []string{"/bin/sh", "-c", "trap '' TERM; sleep 1000"}}
	n := &Node{cfg: Config{Alarm: hangs, Log: slog.New(slog.NewTextHandler(&log, nil))}}
	a := n.NewAlarm(t.Context())
	defer a.Close()
	a.timeout = 100 * time.Millisecond
	a.deliver(alarm.Message{ID: "x"})
	for _, want := range []string{"--on-failure has failed", "it was killed after 100ms"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, log.String())
		}
	}
}

// newScriptedAlarm returns an alarm whose --notify runs a script in a new directory, which has the named pipe "gate".
func newScriptedAlarm(t *testing.T, script string) (_ *Alarm, dir string, log *strings.Builder) {
	suite.NeedCI(t)
	t.Parallel()
	dir, log = t.TempDir(), new(strings.Builder)
	suite.Must(t, syscall.Mkfifo(filepath.Join(dir, "gate"), 0o600))
	cfg := AlarmConfig{Notify: []string{"/bin/sh", "-c", `cd "$0"; ` + script, dir}}
	n := &Node{cfg: Config{Alarm: cfg, Log: slog.New(slog.NewTextHandler(log, nil))}}
	a := n.NewAlarm(t.Context())
	a.timeout = suite.Timeout
	return a, dir, log
}

func TestForkOfAMessageMayFinishAndDoesNotDelayItsResult(t *testing.T) {
	for code, want := range map[string]string{"0": "<nil>", "3": "the command exited with code 3: queued"} {
		t.Run(code, func(t *testing.T) {
			a, dir, log := newScriptedAlarm(t, "(cat gate >delivered &); echo queued; exit "+code)
			if err := a.notify(alarm.Message{ID: "x"}); fmt.Sprint(err) != want {
				t.Errorf("got the error %v, want %s", err, want)
			}

			var closing sync.WaitGroup
			closing.Go(func() {
				a.Close()
				if mail, err := os.ReadFile(filepath.Join(dir, "delivered")); string(mail) != "mail" {
					t.Errorf("when Close returns, %q is delivered (error: %v)", mail, err)
				}
			})
			suite.Must(t, os.WriteFile(filepath.Join(dir, "gate"), []byte("mail"), 0o600))
			closing.Wait()
			if strings.Contains(log.String(), "killed") {
				t.Errorf("the log says:\n%s", log)
			}
		})
	}
}

func TestForkOfAMessageIsKilledAtTheTimeOutAndTheMessageCountsAsSent(t *testing.T) {
	a, dir, log := newScriptedAlarm(t, "trap '' TERM; cat gate & echo $! >pid")
	a.timeout = 5 * time.Second
	suite.Must(t, a.notify(alarm.Message{ID: "x"}))
	a.Close()

	text, err := os.ReadFile(filepath.Join(dir, "pid"))
	suite.Must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	suite.Must(t, err)
	if err := syscall.Kill(pid, 0); err == nil || !strings.Contains(log.String(), "killed what the command of a message had left running") {
		t.Errorf("signalling the fork returns %v, and the log says:\n%s", err, log)
	}
}

func TestEnvironmentHasTheSeverity(t *testing.T) {
	for isWarning, want := range map[bool]string{false: "HIGHLANDER_SEVERITY=error", true: "HIGHLANDER_SEVERITY=warning"} {
		if env := alarmEnviron(alarm.Message{ID: "x", IsWarning: isWarning}); !slices.Contains(env, want) {
			t.Errorf("%s is missing in %q", want, env)
		}
	}
}

func TestEnvironmentEscapesTheTextsButNotTheID(t *testing.T) {
	const text = "a\u202eb\nc"
	env := alarmEnviron(alarm.Message{ID: "x\u202e", Text: text, Failure: highlander.Failure{Error: text, Output: text}})
	for _, want := range []string{
		"HIGHLANDER_ID=x\u202e",
		"HIGHLANDER_ERROR=a\\u202eb\nc",
		"HIGHLANDER_OUTPUT=a\\u202eb\nc",
		"HIGHLANDER_MESSAGE=a\\u202eb\nc",
		`HIGHLANDER_MESSAGE_JSON="a\\u202eb\nc"`,
	} {
		if !slices.Contains(env, want) {
			t.Errorf("%q is missing", want)
		}
	}
}

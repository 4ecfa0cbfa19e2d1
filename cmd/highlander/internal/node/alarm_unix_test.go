//go:build unix

package node

import (
	"log/slog"
	"slices"
	"strings"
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

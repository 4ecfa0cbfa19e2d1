//go:build unix

package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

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

func TestSlowJoinIsReportedAndSoIsItsEnd(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	joined, file := make(chan struct{}), filepath.Join(t.TempDir(), "messages")
	write := []string{"/bin/sh", "-c", `echo "$HIGHLANDER_MESSAGE" >>"$0"`, file}
	n := &Node{cfg: Config{Alarm: AlarmConfig{OnFailure: write, OnRecovery: write}, Log: slog.New(slog.DiscardHandler)}}
	a := n.NewAlarm(t.Context())
	defer a.Close()

	var waiting sync.WaitGroup
	waiting.Go(func() { a.awaitJoin("x", joined, time.Millisecond) })
	for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
		time.Sleep(10 * time.Millisecond)
	}
	close(joined)
	waiting.Wait()
	a.awaitJoin("quick", joined, time.Hour)

	messages, err := os.ReadFile(file)
	suite.Must(t, err)
	if !regexp.MustCompile(`^x: cluster does not answer .*\nx: cluster answers again .*\n$`).Match(messages) {
		t.Errorf("the messages are:\n%s", messages)
	}
}

//go:build unix

package node

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// signalTest is a sequence of signals, and the calls to the policy that they must cause.
type signalTest struct {
	forward, kill, reload bool // which functions the policy has
	stopSignal            syscall.Signal
	hadTerminal           bool

	signals []syscall.Signal
	apart   time.Duration
	want    string
}

// run sends the signals in virtual time.
func (c signalTest) run(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []string
		policy := SignalPolicy{
			Stop:       func(os.Signal) { calls = append(calls, "stop") },
			StopTime:   func() time.Duration { return 0 },
			StopSignal: c.stopSignal,
		}
		if c.forward {
			policy.Forward = func(syscall.Signal) { calls = append(calls, "forward") }
		}
		if c.kill {
			policy.Kill = func(os.Signal) { calls = append(calls, "kill") }
		}
		if c.reload {
			policy.Reload = func() { calls = append(calls, "reload") }
		}

		h := &signalHandler{policy: policy, systemd: new(Notifier), hadTerminal: c.hadTerminal}
		for _, sig := range c.signals {
			h.handleSignal(sig)
			time.Sleep(c.apart)
		}
		if got := strings.Join(calls, " "); got != c.want {
			t.Errorf("%v cause %q, want %q", c.signals, got, c.want)
		}
	})
}

const (
	sigHUP  = syscall.SIGHUP
	sigTERM = syscall.SIGTERM
)

func TestFirstSIGTERMIsNoSecondOne(t *testing.T) {
	if hasTerminal() {
		t.Skip("this test has a terminal, which has not ended")
	}
	for name, c := range map[string]signalTest{
		"after the end of the terminal": {signals: []syscall.Signal{sigHUP, sigTERM}, apart: time.Second, want: "stop stop"},
		"after the stop signal":         {stopSignal: syscall.SIGQUIT, signals: []syscall.Signal{syscall.SIGQUIT, sigTERM}, apart: time.Second, want: "stop stop"},
		"sent twice by timeout(1)":      {signals: []syscall.Signal{sigTERM, sigTERM}, want: "stop"},
	} {
		c.forward, c.kill, c.hadTerminal = true, true, true
		t.Run(name, c.run)
	}
}

func TestSignalsFollowThePolicy(t *testing.T) {
	for name, c := range map[string]signalTest{
		"run forwards SIGHUP and SIGUSR2": {forward: true, kill: true, signals: []syscall.Signal{sigHUP, syscall.SIGUSR2}, want: "forward forward"},
		"run kills at the second signal":  {forward: true, kill: true, signals: []syscall.Signal{syscall.SIGINT, sigTERM}, want: "stop kill"},
		"cron counts SIGHUP as the first": {kill: true, reload: true, signals: []syscall.Signal{sigHUP, sigTERM}, want: "stop kill"},
		"cron does not kill at SIGHUP":    {kill: true, reload: true, signals: []syscall.Signal{sigTERM, sigHUP}, want: "stop"},
		"cron reloads at SIGUSR2":         {kill: true, reload: true, signals: []syscall.Signal{syscall.SIGUSR2}, want: "reload"},
		"elect ignores further signals":   {signals: []syscall.Signal{sigHUP, sigTERM, syscall.SIGINT}, want: "stop"},
	} {
		c.apart = SignalWithin
		t.Run(name, c.run)
	}
}

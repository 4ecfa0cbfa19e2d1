//go:build unix

package guard

import (
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// forwarded are the signals that always belong to the command when highlander gets them.
var forwarded = append([]os.Signal{
	syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH,
	syscall.SIGALRM, syscall.SIGVTALRM,
}, systemSignals()...)

// Forwarded returns the signals that highlander should pass to Client.Signal. Those that it
// was started to ignore, as by nohup, stay ignored.
func Forwarded(hasTerminal bool) []os.Signal {
	var signals []os.Signal
	for _, sig := range forwarded {
		if !signal.Ignored(sig) {
			signals = append(signals, sig)
		}
	}
	if hasTerminal {
		return signals // job control applies to highlander itself
	}

	// Gunicorn and Puma add and remove workers at these.
	signals = append(signals, syscall.SIGTTIN, syscall.SIGTTOU)

	// Sidekiq stops taking jobs at SIGTSTP. That signal suspends highlander, except as PID 1
	// or as the leader of a session, where the kernel would discard it.
	if session, _ := unix.Getsid(0); session == os.Getpid() || os.Getpid() == 1 {
		signals = append(signals, syscall.SIGTSTP, syscall.SIGCONT)
	}
	return signals
}

// ParseStopSignal returns the signal with a name such as QUIT or SIGQUIT, or with a number. It
// reports false unless that is SIGINT, SIGTERM or a signal that is always forwarded.
func ParseStopSignal(name string) (syscall.Signal, bool) {
	sig := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG"))
	if number, err := strconv.Atoi(name); err == nil {
		sig = syscall.Signal(number)
	}
	return sig, sig == syscall.SIGINT || sig == syscall.SIGTERM || slices.Contains(forwarded, os.Signal(sig))
}

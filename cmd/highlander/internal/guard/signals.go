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

// forwarded are the signals that highlander passes on to the command, whether or not it has a terminal.
var forwarded = append([]os.Signal{
	syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH,
	syscall.SIGALRM, syscall.SIGVTALRM,
}, systemSignals()...)

// Forwarded returns the signals that highlander should catch and pass to [Client.Signal]. It omits
// signals that were already ignored when highlander started, such as SIGHUP under nohup, so that they
// stay ignored.
func Forwarded(hasTerminal bool) []os.Signal {
	var signals []os.Signal
	for _, sig := range forwarded {
		if !signal.Ignored(sig) {
			signals = append(signals, sig)
		}
	}
	if hasTerminal {
		return signals // on a terminal, the job control signals below are meant for highlander itself
	}

	// The servers Gunicorn and Puma add a worker on SIGTTIN, and remove a worker on SIGTTOU.
	signals = append(signals, syscall.SIGTTIN, syscall.SIGTTOU)

	// Sidekiq stops taking jobs on SIGTSTP. Normally that signal should suspend highlander itself. So
	// it is forwarded only if highlander is PID 1 or a session leader, because the kernel does not
	// suspend such a process on SIGTSTP anyway.
	if session, _ := unix.Getsid(0); session == os.Getpid() || os.Getpid() == 1 {
		signals = append(signals, syscall.SIGTSTP, syscall.SIGCONT)
	}
	return signals
}

// ParseStopSignal parses a signal's name, such as QUIT or SIGQUIT, or its number. It also reports
// whether the signal may be used to stop a command: only SIGINT, SIGTERM and the signals that
// highlander always forwards may.
func ParseStopSignal(name string) (syscall.Signal, bool) {
	sig := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG"))
	if number, err := strconv.Atoi(name); err == nil {
		sig = syscall.Signal(number)
	}
	return sig, sig == syscall.SIGINT || sig == syscall.SIGTERM || slices.Contains(forwarded, os.Signal(sig))
}

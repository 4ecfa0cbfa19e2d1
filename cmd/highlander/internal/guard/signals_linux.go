package guard

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// systemSignals returns SIGPWR and the real-time signals that a Go program can catch.
func systemSignals() []os.Signal {
	signals := []os.Signal{syscall.SIGPWR}
	for sig := syscall.Signal(35); sig <= 64; sig++ {
		signals = append(signals, sig)
	}
	return signals
}

// unblockSignals clears the signal mask of this thread, which the commands that it forks inherit.
// A signal that highlander's parent happened to block would never reach them.
func unblockSignals() { _ = unix.PthreadSigmask(unix.SIG_SETMASK, new(unix.Sigset_t), nil) }

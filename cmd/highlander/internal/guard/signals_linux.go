package guard

import (
	"os"
	"syscall"
)

// systemSignals returns SIGPWR and the real-time signals that a Go program can catch.
func systemSignals() []os.Signal {
	signals := []os.Signal{syscall.SIGPWR}
	for sig := syscall.Signal(35); sig <= 64; sig++ {
		signals = append(signals, sig)
	}
	return signals
}

//go:build unix

package node

import (
	"os"
	"syscall"
)

// reloadSignal is the signal for [SignalPolicy.Reload].
var reloadSignal os.Signal = syscall.SIGUSR2

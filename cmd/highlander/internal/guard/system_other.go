//go:build unix && !linux

package guard

import (
	"os"

	"golang.org/x/sys/unix"
)

func systemSignals() []os.Signal { return nil }
func unblockSignals()            {}

const (
	ioctlPendingBytes = 0x4004667f // FIONREAD
	pollWriterClosed  = unix.POLLHUP
)

// readWatch reports reads from a pipe on Linux only.
type readWatch struct{}

func watchReads(int) readWatch   { return readWatch{} }
func (readWatch) happened() bool { return false }
func (readWatch) close()         {}

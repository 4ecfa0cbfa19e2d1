//go:build unix && !linux

package guard

import (
	"log/slog"
	"os"

	"golang.org/x/sys/unix"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

func systemSignals() []os.Signal { return nil }

const (
	ioctlPendingBytes = 0x4004667f // FIONREAD
	pollWriterClosed  = unix.POLLHUP
)

// readWatch never reports a read on this system, because detecting reads from a pipe needs Linux's
// inotify.
type readWatch struct{}

func watchReads(int) readWatch   { return readWatch{} }
func (readWatch) happened() bool { return false }
func (readWatch) close()         {}

func newCgroup(*slog.Logger) guardproc.Cgroup { return "" }
func maySignalOthers() bool                   { return os.Geteuid() == 0 }

// These functions do nothing, because only Linux has subreapers, which inherit orphaned processes.
func adoptOrphans(*slog.Logger)      {}
func killOrphans()                   {}
func survivors() []guardproc.Process { return nil }

// killCommand kills the process group of a command whose guard has died.
func killCommand(mainPID int, _ guardproc.Cgroup) { killMembers(mainPID) }

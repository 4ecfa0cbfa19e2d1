// Package guard runs a command. No process of the command survives highlander, however
// highlander ends.
//
// Between highlander and the command stands one more process, the guard: this binary in
// a hidden mode, started while highlander still waits for its lease.
//
//	highlander --> guard --> command --> whatever it forks
//
// A pipe tells highlander and the guard of each other's death. On Linux both are
// subreapers: they become the parent of orphaned processes, daemons included.
//
//	highlander is killed       the guard ends the command
//	highlander is frozen       the guard ends the command at the deadline
//	the guard is killed        the kernel ends the main process of the command, by the
//	                           parent-death signal, and highlander ends the rest
//	the guard is frozen        highlander kills the guard at the deadline, or
//	                           5 s after the command's time to stop; then as above.
//	                           Until then, highlander does not see the command exit
//	both are killed at once    the kernel ends the main process, unless that has changed its
//	                           user, and nobody ends the rest
//	both are frozen            the command goes on
//
// Where highlander may make a cgroup (cgroup v2, Linux 5.14, as root or in a subtree that
// was delegated), the command runs in one of its own. The kernel then kills all of it at
// once, processes of other users included, however fast it forks. Without it, a
// process that highlander has no permission to signal is waited for, not ended.
//
// When highlander was killed, other nodes take over only once nothing of the command is
// left: until then the guard keeps the port of an embedded cluster open. Then it ends the
// session on a server.
//
// The guard has a session of its own, and the command a process group: Ctrl-C and the end
// of a terminal reach highlander alone, which decides what to pass on.
//
// Other Unix systems than Linux have neither subreapers nor parent-death signals. There,
// what leaves the process group is out of reach, and a guard that is killed while it
// starts a command leaves it behind.
package guard

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"time"
)

var (
	// ErrGuardDied is returned by Run when the guard ended before the command did. The
	// command is gone too.
	ErrGuardDied = errors.New("the guard died, and the command with it")

	// ErrDeadline is returned by Run when the deadline has passed: the command was killed
	// then, or had ended by itself, or was not started. Another node may run it.
	ErrDeadline = errors.New("the deadline of the command has passed")
)

// Options go with Start.
type Options struct {
	Logger *slog.Logger

	// Port is a listening socket. The guard holds a copy: when highlander is killed, the
	// port refuses connections only once the command is gone. Start closes Port.
	Port *os.File

	// Session is ended by the guard when highlander was killed and the command is gone.
	Session Session

	// Inherited are descriptors that commands get under the same numbers: see ClaimInherited.
	Inherited map[int]*os.File

	// Output, if set, is a pipe for the standard output and error of commands, and their standard input
	// is empty. Otherwise they have highlander's.
	Output *os.File

	// ErrorOutput, if set, is a pipe that takes the place of Output for the standard error.
	ErrorOutput *os.File
}

// Task is what [Group.Run] runs.
type Task struct {
	Command             Command
	Output, ErrorOutput *os.File         // as in [Options]
	Deadline            func() time.Time // as for [Client.Run]

	// Background is called at most once, with the exit of the main process, if that has ended
	// by itself and other processes keep running. It must not block.
	Background func(Exit)
}

// Session names the session of a node on a server that keeps leases. The zero value is none.
type Session struct {
	Server string // URL
	Node   string

	// AfterGroup is set by StartGroup: Options.Port is a pipe, and the session lasts until that ends.
	AfterGroup bool
}

// Command is what Run runs.
type Command struct {
	Path string   // the executable: a name in highlander's PATH, or a path, which may be relative to Dir
	Args []string // the arguments, the name of the command first
	Env  []string // the whole environment, as key=value

	// Dir is the working directory. If it is empty or cannot be entered, highlander's is used.
	Dir string

	// User is the user that the command runs as, and whose rights apply to Path and Dir. If it is
	// nil, or highlander's own user and highlander may not set groups, nothing is changed.
	User *User

	// StopSignal tells the command to stop; SIGTERM if zero.
	StopSignal syscall.Signal

	// SignalMain sends StopSignal to the main process first, and to the others when that has
	// ended. Otherwise the whole process group gets it at once.
	SignalMain bool

	// Shutdown is the time from StopSignal to SIGKILL; zero or less kills at once.
	Shutdown time.Duration
}

// User is a user with a primary group and supplementary groups.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// Exit says how the command's main process ended. It is an error if Code is not zero.
type Exit struct {
	// Code is the exit code, or 128 + Signal as a shell has it.
	Code int
	// Signal is the signal that killed the process; zero if it exited by itself.
	Signal syscall.Signal
	// BeforeDeadline says that the process ended before its deadline, and before the guard died.
	BeforeDeadline bool
}

func (e Exit) Error() string {
	if e.Signal != 0 {
		return fmt.Sprintf("the command was ended by signal %v", e.Signal)
	}
	return fmt.Sprintf("the command exited with code %d", e.Code)
}

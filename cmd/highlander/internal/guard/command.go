// Package guard runs a command. No process of the command survives highlander, however
// highlander ends.
//
// Between highlander and the command stands one more process, the guard: this binary in
// a hidden mode, which package guardproc implements. A [Client] starts its guard while highlander
// still waits for its lease, and keeps it for one command after another. A [Group] starts up to
// eight guards on demand and keeps them. Further commands share those.
//
//	highlander --> guard --> command --> whatever it forks
//
// Orders go through a socket and reports through a pipe, which also tell each side of the other's
// death. On Linux both are subreapers: they become the parent of orphaned processes, daemons
// included.
//
//	highlander is killed       the guard ends the command
//	highlander is frozen       the guard ends the command at the deadline
//	the guard is killed        the kernel ends the main process of the command, by the
//	                           parent-death signal, and highlander ends the rest
//	the guard is frozen        highlander kills the guard at the deadline, or
//	                           5 s after the command's time to stop; then as above.
//	                           Until then, highlander does not see the command exit
//	both are killed at once    the kernel ends the main process, unless that has changed its
//	                           user by itself, and nobody ends the rest
//	both are frozen            the command goes on
//
// Highlander sends the deadline whenever it has changed: on a server at each renewal, and in an
// embedded cluster ten times a second. In between, a guard on Linux sleeps on a timer that also
// counts the time for which the machine is suspended. Elsewhere it polls its clock.
//
// When the main process of a command ends, a Client stops the others. In a Group they may keep
// running, and all of the above still applies to them. Those that a successful command leaves in
// other sessions are its daemons, which the stop of the run spares: see [Daemons].
//
// Commands that share a guard have their own deadlines, and are stopped one by one. A guard that has
// only daemons counts as idle. Sharing has three limits:
//   - When the guard is killed, all its commands and daemons are.
//   - A start that hangs delays the guard's later starts, but no deadline. After 10 s, the guard is
//     killed as soon as it has no other processes.
//   - The guard recognizes an orphan by an inherited mark, its cgroup or its session. An orphan that
//     has lost all three, such as a daemon behind sudo where there are no cgroups, is attributed to
//     the runs that were going when it started. If those are several, it is a daemon of each: it ends
//     with the first of their leases, or when the daemons of all of them have been stopped.
//
// Where highlander may make a cgroup (cgroup v2, Linux 5.14, as root or in a subtree that was
// delegated, and not below a limit), the command runs in one of its own. The kernel then kills all
// of it at once, processes of other users included, however fast it forks. Without it, a process
// that highlander has no permission to signal is reported and waited for.
//
// When highlander was killed, other nodes take over only once nothing of the command is
// left: until then the guard keeps the port of an embedded cluster open. Then it ends the
// session on a server.
//
// A node on a server also has a life file (package lifefile), with a link for each command. The
// link is removed only by a process that has seen the last of the command end. So when both are
// killed at once, the other nodes wait for the TTL, unless no command ran or the container has
// ended too. Commands do not get the file: they could close it, and outlive it.
//
// The guard and each command have a session of their own: Ctrl-C and the end of a terminal reach
// highlander alone, which decides what to pass on.
//
// Where Linux refuses subreapers, as under QEMU, what leaves the command's session is out of reach.
// Other Unix systems have neither subreapers nor parent-death signals. There, what leaves the process
// group is out of reach, and a guard that is killed while it starts a command leaves it behind. A guard
// is started from the path of the binary, so highlander has to be restarted when that file is replaced.
package guard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

var (
	// ErrGuardDied is returned by Run when the guard ended before the command did. The
	// command is gone too.
	ErrGuardDied = errors.New("the guard died, and the command with it")

	// ErrDeadline is returned by Run when the deadline has passed: the command was killed
	// then, or had ended by itself, or was not started. Another node may run it.
	ErrDeadline = errors.New("the command was killed, as highlander was frozen or had lost its lease")
)

// hangError describes a start that has not finished. It matches [ErrGuardDied], because such a start is
// ended by killing the guard.
type hangError struct{ path string }

func (e hangError) Error() string {
	return fmt.Sprintf("the start of the command hung for %v at %s; check that file system", startGrace, e.path)
}

func (hangError) Is(target error) bool { return target == ErrGuardDied }

// startGrace is how long the start of a guard, or of a command, may take.
const startGrace = 10 * time.Second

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

	// Output, if set, is a pipe or a terminal for the standard output and error of commands, and their
	// standard input is empty. Otherwise they have highlander's.
	Output *os.File

	// ErrorOutput, if set, takes the place of Output for the standard error.
	ErrorOutput *os.File

	// KeepInput gives commands highlander's standard input in spite of Output.
	KeepInput bool
}

// Task is what [Group.Run] runs.
type Task struct {
	Command             Command
	Output, ErrorOutput *os.File         // as in [Options]
	KeepInput           bool             // as in [Options]
	Deadline            func() time.Time // as for [Client.Run]

	// Started, if set, is called when the main process runs. It must not block. From then on, the
	// caller may close Output and ErrorOutput.
	Started func(pid int)

	// Hanging, if set, is called once if the start hangs. It must not block.
	Hanging func()

	// Background is called at most once, with the exit of the main process, if that has ended
	// by itself and other processes keep running. It must not block. If Background is nil, those
	// processes are stopped.
	Background func(Exit)

	// Daemons, if set, lets daemons outlast the context of the run. Otherwise they are stopped after it.
	Daemons *Daemons

	// Logger takes the errors of the run, and the names of the daemons that are ended. It must not block.
	Logger *slog.Logger
}

// Daemons says what becomes of the daemons of a [Task].
type Daemons struct {
	// Allowed makes daemons of what a successful command leaves behind in other sessions. Even without
	// it, an orphan that may belong to several runs is a daemon.
	Allowed bool

	// Detach is called at most once, when only daemons are left, with the exit of the main process.
	// They are stopped when the context that it returns ends. It must not block.
	Detach func(Exit) context.Context

	// KeepsLease reports whether the lease outlasts a stop with that cause. Such a stop spares the
	// daemons that may belong to another run.
	KeepsLease func(cause error) bool
}

// The types that highlander and the guard exchange.
type (
	Command = guardproc.Command
	User    = guardproc.User
	Exit    = guardproc.Exit
	Session = guardproc.Session
)

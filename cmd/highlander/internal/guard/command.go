// Package guard runs a command so that none of its processes outlives highlander or its lease, even if
// highlander is killed or frozen.
//
// # The two processes
//
// Highlander does not start a command itself. It starts a guard, which is the same binary in a hidden
// mode, and the guard starts the command:
//
//	highlander --> guard --> command --> whatever the command forks
//
// This package is the part that runs in highlander, and package guardproc is the part that runs in the
// guard. A [Client] starts one guard while highlander still waits for its lease, and uses it for one
// command after another. A [Group] starts up to eight guards for commands on demand, and reuses them.
// Further concurrent commands share those guards.
//
// Highlander sends orders through a socket, for example to start a command, move its deadline or stop
// it. The guard sends reports through a pipe, for example that the command has started, or that all
// its processes are gone. Both are a [guardproc.Message]. Each process detects the death of the other
// by an end of file.
//
// # Terms
//
//   - A run is one execution of a command. It lasts until all processes of the command have ended.
//   - The main process is the process that the guard starts for a command.
//   - The deadline of a run is the time at which the guard kills it. Highlander keeps moving the
//     deadline forward while it holds the lease.
//   - An orphan is a process whose parent has exited. On Linux, highlander and the guard are subreapers
//     (see prctl(2)), so an orphan becomes a child of the guard, or of highlander if the guard has
//     died.
//   - A background process is a process that keeps running after the main process has exited. It is
//     stopped, unless [Task.Background] lets it run under the same deadline.
//   - A daemon is a background process in another Unix session, if the command has ended by itself,
//     with any exit code. An orphan that may belong to several runs also counts as a daemon. Stopping a
//     run spares its daemons: see [Daemons].
//   - A server session is a node's session on the server that stores the leases: see [Session]. It has
//     nothing to do with a Unix session (see setsid(2)).
//
// # Failures
//
//	highlander is killed       the guard kills the command
//	highlander is frozen       the guard kills the command at the deadline
//	the guard is killed        the kernel kills the main process of the command, with the
//	                           parent-death signal, and highlander kills the rest
//	the guard is frozen        highlander kills the guard at the deadline, or 5 s after
//	                           the end of Command.Shutdown in a stop; then as above.
//	                           Until then, highlander does not see the command exit
//	both are killed at once    the kernel kills the main process, unless that process has
//	                           changed its user by itself, and nobody kills the rest
//	both are frozen            the command keeps running
//
// Highlander sends the deadline whenever it has changed: on a server at each renewal of the lease, and
// in an embedded cluster ten times a second. In between, a guard on Linux sleeps on a timer that keeps
// counting while the machine is suspended. On other systems the guard polls its clock.
//
// When highlander is killed, other nodes must not take over until all processes of the command have
// ended. So in an embedded cluster, the guard keeps the node's port open until then. On a server, the
// guard ends the server session only then.
//
// A node on a server also has a life file, which proves its death to the other nodes of its host (see
// package lifefile). The file has a hard link for each running command, and proves nothing while such
// a link exists. A link is removed only by a process that has seen all processes of the command end.
// So when highlander and the guard are killed at once, the other nodes wait for the TTL, unless no
// command was running or the container has ended too. Letting commands inherit the open file would be
// simpler than links, but a command could close it and keep running.
//
// The guard and each command have their own Unix session. So the signals for Ctrl-C and for a closed
// terminal reach only highlander, which decides what to forward.
//
// # Limits
//
// Commands that share a guard have their own deadlines, and are stopped independently. A guard that has
// only daemons left counts as idle. Sharing has three limits:
//   - When the guard is killed, all its commands and daemons are killed too.
//   - A command that hangs while starting delays the guard's later starts, but no deadline. After 10 s,
//     highlander kills the guard as soon as it has no other processes.
//   - The guard finds the run of an orphan by an inherited resource limit, by its cgroup or by its Unix
//     session. An orphan can lose all three, for example a daemon that sudo starts on a system without
//     cgroups. It is then attributed to the runs that were in progress when it started. If there are
//     several, it is a daemon of each: it is killed when the first of their leases ends, or stopped
//     when the daemons of all those runs have been stopped.
//
// Where highlander may create a cgroup (cgroup v2, Linux 5.14, as root or in a delegated subtree, and
// without a memory or CPU limit on its own cgroup), each command runs in a new cgroup. The kernel can
// then kill all processes of the command at once, including those of other users, however fast they
// fork. Without a cgroup, highlander reports a process that it has no permission to signal, and waits
// for it.
//
// Where Linux refuses subreapers, as under QEMU, a process that leaves the command's Unix session
// cannot be found or killed. Other Unix systems have neither subreapers nor parent-death signals.
// There, a process that leaves the process group cannot be found, and a guard that is killed while it
// starts a command leaves that command running. Those systems also start a guard from the path of the
// binary, so highlander must be restarted when that file is replaced.
//
// # Files
//
//	client.go, group.go   the entry points, Client and Group
//	set.go                chooses or starts a guard for each run
//	run.go                follows one run through the guard's reports, and times out a frozen guard
//	deadline.go           the deadline of one run
//	stuck.go              logs a run that hangs in its start or cannot be killed
//	process.go            starts one guard process, and reads its reports
//	orders.go             writes orders to one guard
//	run_table.go          routes one guard's reports to its runs, and renews their deadlines
//	orphans_linux.go      kills the processes that a dead guard has left behind
//	cgroup_linux.go       creates the cgroup of a run
//	files.go, input.go    the file descriptors that a command gets
//	signals.go            which signals are forwarded to a command
//	reap.go               reaps the other children of highlander
//	main.go               runs in a guard: ends the server session after highlander's death
//	exec.go               the search path, and the helper process for socket activation
//
// The remaining files are variants for particular systems. Package pool adds the handling of the
// commands' output.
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
	// ErrGuardDied is returned by Run when the guard ended before the command did. By then, all
	// processes of the command have been killed.
	ErrGuardDied = errors.New("the guard died, and the command with it")

	// ErrDeadline is returned by Run when the run's deadline has passed. The command was killed at the
	// deadline, had already exited, or was never started. Another node may now be running it.
	ErrDeadline = errors.New("the command was killed, as highlander was frozen or had lost its lease")
)

// hangError says that the start of a command is blocked on a file system path. It matches
// [ErrGuardDied], because highlander aborts such a start by killing the guard.
type hangError struct{ path string }

func (e hangError) Error() string {
	return fmt.Sprintf("the start of the command hung for %v at %s; check that file system", startGrace, e.path)
}

func (hangError) Is(target error) bool { return target == ErrGuardDied }

// startGrace is how long the start of a guard, or of a command, may take.
const startGrace = 10 * time.Second

// Options configure [Start] and [StartGroup].
type Options struct {
	Logger *slog.Logger

	// Port is the listening socket of a node in an embedded cluster. Other nodes treat a refused
	// connection as the death of the node. The guard holds a duplicate of the socket, so if highlander
	// is killed, connections are refused only after the command has ended too. Start closes Port.
	Port *os.File

	// Session is the node's session on a server. If highlander is killed, the guard kills the command
	// and then ends this session, so that other nodes need not wait for the TTL.
	Session Session

	// Inherited are the file descriptors that commands inherit, by the number that each has in the
	// command. See [ClaimInherited].
	Inherited map[int]*os.File

	// Output, if set, is a pipe or a terminal that receives the standard output and error of commands.
	// Their standard input is then /dev/null. If Output is nil, commands use highlander's standard
	// streams, except that they never get a terminal as standard input.
	Output *os.File

	// ErrorOutput, if set together with Output, receives the standard error instead of Output.
	ErrorOutput *os.File

	// KeepInput gives commands highlander's standard input even if Output is set, unless it is a
	// terminal.
	KeepInput bool

	// Background is the [Task.Background] of each run of a [Client].
	Background func(Exit)
}

// Task is a command for [Group.Run], with its streams, its deadline and the callbacks for its run.
type Task struct {
	Command Command

	// These fields choose the command's standard streams, like the fields of the same names in [Options].
	Output, ErrorOutput *os.File
	KeepInput           bool

	// Input, if set, is a pipe that replaces the standard input. Keep it open until Run has returned.
	Input *os.File

	// Deadline returns the time at which the guard kills the command: see [Client.Run].
	Deadline func() time.Time

	// Started, if set, is called when the main process has started. It must not block. From then on,
	// the caller may close Output and ErrorOutput.
	Started func(pid int)

	// Hanging, if set, is called once if the command has not started after 10 s because a file system
	// call is blocked. It must not block.
	Hanging func()

	// Background is called if the main process has exited without being stopped, and other processes of
	// the command keep running. It gets the exit status of the main process, is called at most once,
	// and must not block. If Background is nil, the other processes are stopped instead.
	Background func(Exit)

	// Daemons, if set, lets the command's daemons keep running after the context of the run has ended.
	// If it is nil, they are stopped when that context ends.
	Daemons *Daemons

	// Logger receives the errors of the run, and a line for each daemon that is stopped or killed. It
	// must not block.
	Logger *slog.Logger
}

// Daemons configures which processes of a [Task] count as daemons, and when they are stopped.
type Daemons struct {
	// Allowed says that the processes which the command leaves in other Unix sessions count as daemons,
	// if it ends by itself. It requires Task.Background. Even if it is false, an orphaned process counts
	// as a daemon if the guard cannot tell to which of several runs it belongs.
	Allowed bool

	// Detach is called when all processes of the run except its daemons have ended. It gets the exit
	// status of the main process, and returns a context. The daemons are stopped when that context
	// ends. Detach is called at most once, and must not block.
	Detach func(Exit) context.Context

	// KeepsLease is called with the cause of the context that Detach returned, when that context has
	// ended. It reports whether this node keeps the lease nevertheless. If so, a daemon that may also
	// belong to another run is not stopped.
	KeepsLease func(cause error) bool
}

// These types are defined in package guardproc, because they are part of the messages between
// highlander and the guard.
type (
	Command = guardproc.Command
	User    = guardproc.User
	Exit    = guardproc.Exit
	Session = guardproc.Session
)

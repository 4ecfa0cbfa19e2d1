// Package guardproc implements the guard process, and the messages that highlander exchanges with it.
// Read the comment of package guard first. That package is highlander's side, and explains the terms
// and the guarantees.
//
// The guard has one event loop (guard.go), which reads orders, reaps children and checks each run
// (run.go, run_daemons.go). The loop never blocks on a command. Starting a command can block on a file
// system, so the main thread does that (start.go). A tracker knows which processes belong to which run
// (tree.go): on Linux normally as a subreaper (tracker_linux.go, tree_linux.go, owner_linux.go), and
// otherwise by polling (direct.go). The messages are in message.go and codec.go.
//
// # Imports
//
// A node may have a dozen guards, and initializing all packages of the highlander binary would take 5
// MB in each. So a guard that needs no connection to a server runs in this package's init function, and
// never returns from it. Go initializes a package as soon as its imports are initialized and no package
// with an alphabetically earlier path is ready. Because this package has few imports, it is initialized
// before reflect and fmt, on which nearly all other packages depend.
//
// On Linux, do not import strings, bytes, fmt, golang.org/x/sys/unix or anything that imports them.
// Otherwise TestGuardStartsBeforeOtherPackagesAreInitialized fails.
package guardproc

import (
	"strconv"
	"syscall"
	"time"
)

// Session identifies a node's session on the server that stores the leases. The zero value means that
// there is no such session.
type Session struct {
	Server string // the server's URL
	Node   string

	// AfterGroup is set for the guard that ends the session on behalf of a group of guards. In place of
	// a port, that guard gets the read end of a pipe whose write end the other guards hold. It ends the
	// session only after they have all closed the pipe.
	AfterGroup bool
}

// Command describes a program for a guard to run, and how to stop it.
type Command struct {
	Path string   // the executable: a name in highlander's PATH, or a path, which may be relative to Dir
	Args []string // the arguments, the name of the command first
	Env  []string // the whole environment, as key=value

	// Dir is the working directory. If it is empty or cannot be entered at the start, a command with a User
	// runs in /. Any other command then runs in highlander's working directory, which is looked up by name.
	Dir string

	// User is the user as whom the command runs, and whose permissions apply to Path and Dir. If it is
	// nil, the command keeps highlander's user and groups. It also keeps them if User is highlander's
	// own user and highlander lacks the permission to set groups.
	User *User

	// StopSignal is the signal that tells the command to stop. Zero means SIGTERM.
	StopSignal syscall.Signal

	// SignalMain sends StopSignal to the main process first, and to the other processes only after the
	// main process has exited. If it is false, the whole process group gets the signal at once.
	SignalMain bool

	// Shutdown is the time from StopSignal to SIGKILL; zero or less kills at once.
	Shutdown time.Duration
}

// User is the Unix user that a command runs as, with its primary and supplementary groups.
type User struct {
	UID, GID uint32
	Groups   []uint32
}

// Process identifies a process in logs and error messages.
type Process struct {
	PID  int
	Name string // empty if the name cannot be read
}

func (p Process) String() string {
	if p.Name == "" {
		return strconv.Itoa(p.PID)
	}
	return strconv.Itoa(p.PID) + " (" + p.Name + ")"
}

// maxNamed is how many processes the text of a SurvivorsError lists.
const maxNamed = 3

// SurvivorsError lists processes that are still alive some time after SIGKILL. It must not be empty.
type SurvivorsError []Process

func (e SurvivorsError) Error() string {
	names := "process " + e[0].String()
	if len(e) > 1 {
		names = "processes " + e[0].String()
	}
	for _, p := range e[1:min(len(e), maxNamed)] {
		names += ", " + p.String()
	}
	if len(e) > maxNamed {
		names += " and " + strconv.Itoa(len(e)-maxNamed) + " more"
	}
	return names + " outlived SIGKILL; look for sudo in the command, or for a mount that hangs"
}

// Exit says how the command's main process ended. It implements error, for use when Code is not zero.
type Exit struct {
	// Code is the exit code. If a signal killed the process, it is 128 + Signal, as in a shell.
	Code int
	// Signal is the signal that killed the process; zero if it exited by itself.
	Signal syscall.Signal
	// BeforeDeadline is true if the guard saw the process end before the run's deadline. It is false if
	// the deadline passed first, or if the guard died first.
	BeforeDeadline bool
}

// ExitCode returns Code, so that the exit code is recorded with a failure, as for an exec.ExitError.
func (e Exit) ExitCode() int { return e.Code }

func (e Exit) Error() string {
	if e.Signal != 0 {
		return "the command was ended by signal " + e.Signal.String()
	}
	return "the command exited with code " + strconv.Itoa(e.Code)
}

// Package guardproc is the guard process, and the messages that highlander exchanges with it.
// Package guard is highlander's side, and describes what the two promise.
//
// A node may have a dozen guards, and initializing all packages of the highlander binary takes
// 5 MB in each. So a guard that needs no store runs in this package's init function and never
// returns from it. Go initializes a package as soon as its imports are initialized and no package
// with an alphabetically earlier path is ready. With the few imports of this package, that is
// before reflect and fmt, for which nearly all others wait.
//
// On Linux, do not import strings, bytes, fmt, golang.org/x/sys/unix or anything that imports
// them. TestGuardStartsBeforeOtherPackagesAreInitialized of the command fails otherwise.
package guardproc

import (
	"strconv"
	"syscall"
	"time"
)

// Session names the session of a node on a server that keeps leases. The zero value is none.
type Session struct {
	Server string // URL
	Node   string

	// AfterGroup is set for the keeper of a group: its port is a pipe, and the session lasts until that ends.
	AfterGroup bool
}

// Command is what a guard runs.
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

// Process names a process for people.
type Process struct {
	PID  int
	Name string // empty if the system does not tell it
}

func (p Process) String() string {
	if p.Name == "" {
		return strconv.Itoa(p.PID)
	}
	return strconv.Itoa(p.PID) + " (" + p.Name + ")"
}

// maxNamed is how many processes an error names.
const maxNamed = 3

// SurvivorsError has processes that have outlived SIGKILL. It is not empty.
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

// Exit says how the command's main process ended. It is an error if Code is not zero.
type Exit struct {
	// Code is the exit code, or 128 + Signal as a shell has it.
	Code int
	// Signal is the signal that killed the process; zero if it exited by itself.
	Signal syscall.Signal
	// BeforeDeadline says that the process ended before its deadline, and before the guard died.
	BeforeDeadline bool
}

// ExitCode returns Code.
func (e Exit) ExitCode() int { return e.Code }

func (e Exit) Error() string {
	if e.Signal != 0 {
		return "the command was ended by signal " + e.Signal.String()
	}
	return "the command exited with code " + strconv.Itoa(e.Code)
}

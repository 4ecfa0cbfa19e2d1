//go:build unix

package guardproc

import (
	"math"
	"syscall"
	"time"

	"highlander/internal/sys/boottime"
)

// RunID identifies a run among those of its guard.
type RunID int64

// Message is an order from highlander to the guard, or a report from the guard to highlander. The
// comment of each field begins with the kinds of message that use the field.
type Message struct {
	Kind Kind
	Run  RunID // all kinds except MsgSetup, MsgSignal and MsgReady

	Session Session // MsgSetup: the server session to end if highlander dies

	// MsgSetup: for each of the guard's descriptors from fdInherited on, the number that the descriptor
	// must have in a command.
	Inherited []int

	Command        Command        // MsgStart: the command to start
	Paths          []string       // MsgStart: where to search for Command.Path; nil if it has a slash
	KeepBackground bool           // MsgStart: do not stop other processes when the main process exits
	AllowDaemons   bool           // MsgStart: with KeepBackground, a command that ends by itself may leave daemons
	Cgroup         Cgroup         // MsgStart: the cgroup in which to run the command, or ""
	LifeLink       string         // MsgStart: the command's hard link to the node's life file, or ""
	Deadline       Instant        // MsgStart, MsgDeadline: when the guard must kill the command
	Issued         Instant        // MsgDeadline: the time at which highlander computed Deadline
	Signal         syscall.Signal // MsgSignal: the signal to send
	PID            int            // MsgStarted: the main process; also the ID of its process group
	Exit           Exit           // MsgExited: the exit status of the main process
	OthersLeft     bool           // MsgExited: the command has other processes, not counting daemons
	SpareShared    bool           // MsgStopDaemons: spare daemons that may also belong to another run
	BlockedPath    string         // MsgHanging: the directory or program on which the start is blocked
	Processes      []Process      // MsgDetached, MsgEnding: the daemons; MsgSurviving: those alive after SIGKILL
	Errno          syscall.Errno  // MsgGone: why the command could not be started, or 0
	Expired        bool           // MsgGone: the deadline passed before the command started or ended
}

// fields passes each field to c, which encodes or decodes it.
func (m *Message) fields(c *codec) {
	number(c, &m.Kind)
	number(c, &m.Run)
	number(c, &m.Deadline)
	number(c, &m.Issued)

	// Deadlines are sent up to ten times a second for each run, so they omit the remaining fields.
	if m.Kind == MsgDeadline {
		return
	}

	text(c, &m.Session.Server)
	text(c, &m.Session.Node)
	flag(c, &m.Session.AfterGroup)
	list(c, &m.Inherited, func(fd *int) { number(c, fd) })
	m.Command.fields(c)
	list(c, &m.Paths, func(dir *string) { text(c, dir) })
	flag(c, &m.KeepBackground)
	flag(c, &m.AllowDaemons)
	text(c, &m.Cgroup)
	text(c, &m.LifeLink)
	number(c, &m.Signal)
	number(c, &m.PID)
	number(c, &m.Exit.Code)
	number(c, &m.Exit.Signal)
	flag(c, &m.Exit.BeforeDeadline)
	flag(c, &m.OthersLeft)
	flag(c, &m.SpareShared)
	text(c, &m.BlockedPath)
	list(c, &m.Processes, func(p *Process) { number(c, &p.PID); text(c, &p.Name) })
	number(c, &m.Errno)
	flag(c, &m.Expired)
}

func (cmd *Command) fields(c *codec) {
	text(c, &cmd.Path)
	list(c, &cmd.Args, func(arg *string) { text(c, arg) })
	list(c, &cmd.Env, func(variable *string) { text(c, variable) })
	text(c, &cmd.Dir)
	number(c, &cmd.StopSignal)
	flag(c, &cmd.SignalMain)
	number(c, &cmd.Shutdown)

	hasUser := cmd.User != nil
	if flag(c, &hasUser); !hasUser {
		return
	}
	if c.decodes {
		cmd.User = new(User)
	}
	number(c, &cmd.User.UID)
	number(c, &cmd.User.GID)
	list(c, &cmd.User.Groups, func(gid *uint32) { number(c, gid) })
}

// Kind says what a [Message] means.
type Kind uint8

// The kinds of messages.
const (
	// Orders, from highlander to the guard.
	MsgSetup       Kind = iota + 1 // the first order, with the settings for the guard's whole life
	MsgStart                       // start a command; its three standard streams are sent as SCM_RIGHTS
	MsgDeadline                    // move the deadline of a run
	MsgSignal                      // signal the main process of every run; SIGKILL goes to all processes
	MsgStop                        // send the stop signal, and SIGKILL after Command.Shutdown; spare daemons
	MsgStopDaemons                 // like MsgStop, but for the daemons; sent only after MsgDetached

	// Reports, from the guard to highlander.
	MsgReady     // the guard is ready for orders
	MsgHanging   // the start of this or an earlier run is blocked; repeated every second
	MsgStarted   // the main process has started
	MsgExited    // the main process has exited
	MsgDetached  // all processes have ended except the daemons in Processes
	MsgEnding    // the guard is stopping or killing the daemons in Processes
	MsgKilling   // the guard has sent SIGKILL; repeated until all processes have ended
	MsgSurviving // the listed processes are still alive seconds after SIGKILL; repeated
	MsgGone      // all processes have ended; the last report of a run
)

// Instant is a time on the boot clock, in nanoseconds. That clock is the same for all processes of a
// machine, and keeps running while the machine is suspended.
type Instant int64

// never is an Instant that is later than any real time. It marks an event that is not scheduled.
const never Instant = math.MaxInt64

// InstantOf converts t to an Instant. It reads the boot clock first. If the process freezes before it
// reads the time left until t, the result is therefore too early, which is the safe error for a
// deadline.
func InstantOf(t time.Time) Instant {
	boot := Now()
	return boot + Instant(boottime.Until(t))
}

// Passed reports whether i is now or in the past.
func (i Instant) Passed() bool { return Now() >= i }

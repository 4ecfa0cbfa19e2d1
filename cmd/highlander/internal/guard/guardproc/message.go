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

// Message is an order from highlander to the guard, or a report from the guard.
type Message struct {
	Kind Kind
	Run  RunID // all but MsgSetup, MsgSignal and MsgReady

	Session        Session        // MsgSetup
	Inherited      []int          // MsgSetup: the numbers that commands expect for the descriptors from fdInherited on
	Command        Command        // MsgStart
	Paths          []string       // MsgStart: the directories in which to look for Command.Path; none if that is a path
	KeepBackground bool           // MsgStart: what the main process leaves behind keeps running
	AllowDaemons   bool           // MsgStart: with Keep, a command that succeeds may leave daemons
	Cgroup         Cgroup         // MsgStart: of the command
	LifeLink       string         // MsgStart: the command's link to the life file of the node, or ""
	Deadline       Instant        // MsgStart, MsgDeadline
	Issued         Instant        // MsgDeadline: when highlander had read Deadline
	Signal         syscall.Signal // MsgSignal
	PID            int            // MsgStarted: the command, and its process group
	Exit           Exit           // MsgExited
	OthersLeft     bool           // MsgExited: processes that the command forked are still there, besides daemons
	SpareShared    bool           // MsgStopDaemons: spare the daemons that may belong to another run
	BlockedPath    string         // MsgHanging: the directory or program for which the start waits
	Processes      []Process      // MsgDetached, MsgEnding, MsgSurviving
	Errno          syscall.Errno  // MsgGone: why it could not be started
	Expired        bool           // MsgGone: killed at the deadline, or too late to start
}

// fields passes each field to c, which encodes or decodes it.
func (m *Message) fields(c *codec) {
	number(c, &m.Kind)
	number(c, &m.Run)
	number(c, &m.Deadline)
	number(c, &m.Issued)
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
	// From highlander.
	MsgSetup       Kind = iota + 1 // the first message: what does not change
	MsgStart                       // start a command; its three standard streams come with the message
	MsgDeadline                    // until when the command may live
	MsgSignal                      // signal each main process; SIGKILL ends all processes
	MsgStop                        // send the stop signal, and SIGKILL when the time is up; daemons are spared
	MsgStopDaemons                 // the same for the daemons, after MsgDetached

	// From the guard.
	MsgReady     // the guard takes messages
	MsgHanging   // a start has not finished, and holds up this run; repeated
	MsgStarted   // the command runs
	MsgExited    // the main process of the command ended
	MsgDetached  // only these daemons are left
	MsgEnding    // these daemons are being stopped or killed
	MsgKilling   // the command was sent SIGKILL; repeated until it is gone
	MsgSurviving // these processes have outlived SIGKILL; repeated
	MsgGone      // nothing of the command is left
)

// Instant is a moment on the boot clock, in nanoseconds: the same for all processes of
// this machine, also while it sleeps.
type Instant int64

const never Instant = math.MaxInt64

// InstantOf converts t. A freeze between the readings of the two clocks makes the result earlier.
func InstantOf(t time.Time) Instant {
	boot := Now()
	return boot + Instant(boottime.Until(t))
}

// Passed reports whether i is now or in the past.
func (i Instant) Passed() bool { return Now() >= i }

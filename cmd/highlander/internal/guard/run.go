//go:build unix

package guard

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

const (
	startGrace = 10 * time.Second // how long the start of a command may take
	stopGrace  = 5 * time.Second  // how long after Command.Shutdown the command may take to be gone

	// stragglerTime is how long processes may outlast the main process without counting as
	// background processes. The reader of a process substitution is one that does.
	stragglerTime = 100 * time.Millisecond
)

// run runs a task whose first deadline is until. Without Task.Background, what the main process
// leaves behind is stopped.
func (c *Client) run(ctx context.Context, task Task, until guardproc.Instant) (exit Exit, err error) {
	cmd, keep := task.Command, task.Background != nil
	if ctx.Err() != nil {
		return Exit{}, context.Cause(ctx)
	}
	if cmd.User != nil && int(cmd.User.UID) != os.Geteuid() && !maySignalOthers() {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: errCannotStopUser}
	}
	paths, err := searchPaths(cmd.Path)
	if err != nil {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: err}
	}

	p := c.process.Load()
	p.awaitReady()
	select {
	case <-p.reports: // it has died: between commands a guard reports nothing
		if p, err = c.startGuard(); err != nil {
			return Exit{}, err
		}
		p.awaitReady()
	default:
	}

	link, err := c.life.AddCommand()
	if err != nil {
		return Exit{}, err
	}
	defer func() { _ = os.Remove(link) }() // the guard has done that, unless it was killed
	cgroup := newCgroup(c.opts.Logger)
	defer cgroup.Remove()
	p.send(guardproc.Message{Kind: guardproc.MsgStart, Command: cmd, Paths: paths, Keep: keep, Cgroup: cgroup, LifeLink: link, Deadline: until})

	look := time.Tick(guardproc.CheckInterval)
	noReport := time.After(startGrace) // for the guard to report
	var outlasted <-chan time.Time     // other processes have outlasted the main process
	stop, group, expired := ctx.Done(), 0, false
	for {
		select {
		case m, alive := <-p.reports:
			switch {
			case !alive:
				endOrphans(group, cgroup)
				if expired || until.Passed() {
					return exit, ErrDeadline
				}
				return exit, ErrGuardDied
			case m.Kind == guardproc.MsgStarted:
				if stop != nil && !expired {
					noReport = nil
				}
				group = m.PID
				exit = Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL} // if the guard dies
				c.opts.Logger.Info("command started", "pid", m.PID, "command", cmd.Args)
			case m.Kind == guardproc.MsgExited:
				exit = m.Exit
				c.opts.Logger.Info("command ended", "code", exit.Code, "signal", signalName(exit.Signal))
				if m.Others && keep {
					outlasted = time.After(stragglerTime)
				} else if m.Others {
					c.opts.Logger.Info("ending what the command left behind", "grace", cmd.Shutdown)
				}
			case m.Errno != 0:
				return exit, &exec.Error{Name: cmd.Path, Err: m.Errno}
			case m.Expired || expired || until.Passed():
				return exit, ErrDeadline
			default:
				return exit, nil
			}
		case <-outlasted:
			if ctx.Err() == nil && exit.BeforeDeadline && !expired && !until.Passed() {
				task.Background(exit)
			}
		case <-look:
			next := guardproc.InstantOf(task.Deadline()) // before the check, as highlander may be frozen between the two
			if until.Passed() && !expired {              // highlander or the guard was frozen, or the lease is lost
				expired = true
				noReport = time.After(guardproc.CheckInterval)
			}
			if !expired {
				until = next
				p.send(guardproc.Message{Kind: guardproc.MsgDeadline, Deadline: until})
			}
		case <-stop:
			stop = nil
			p.send(guardproc.Message{Kind: guardproc.MsgStop})
			if !expired {
				noReport = time.After(max(cmd.Shutdown, 0) + stopGrace)
			}
		case <-noReport:
			c.opts.Logger.Warn("killing guard and command: the guard has not reported in time")
			p.kill()
		}
	}
}

func signalName(s syscall.Signal) string {
	if s == 0 {
		return ""
	}
	return s.String()
}

//go:build unix

package guard

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/term"
)

const (
	startGrace = 10 * time.Second // how long the start of a command may take
	stopGrace  = 5 * time.Second  // how long after Command.Shutdown the command may take to be gone

	// stragglerTime is how long processes may outlast the main process without counting as
	// background processes. The reader of a process substitution is one that does.
	stragglerTime = 100 * time.Millisecond

	// lookEvery is how often highlander sends the deadline, and how often the guard looks at its
	// clock at least: timers stand still while the machine sleeps, the deadline does not.
	lookEvery = 100 * time.Millisecond
)

// guards has the PIDs of the guards of all Clients, which endOrphans must not mistake for orphans.
// The lock is held while a guard is started.
var guards = struct {
	sync.Mutex
	pids map[int]bool
}{pids: map[int]bool{}}

// Client is highlander's side of a guard: it runs commands, one at a time.
type Client struct {
	opts    Options
	process atomic.Pointer[guardProcess] // only Start and Run replace it
}

// Start starts a guard. It takes some ten milliseconds and is meant to be called while there is
// nothing to run yet. On Linux it makes this process a subreaper.
func Start(opts Options) (*Client, error) {
	keepFromChildren()
	if err := becomeSubreaper(); err != nil {
		return nil, err
	}
	if opts.Port != nil {
		defer opts.Port.Close()
		opts.Port = duplicate(opts.Port)
	}
	c := &Client{opts: opts}
	if _, err := c.startGuard(); err != nil {
		return nil, err
	}
	return c, nil
}

// guardMode is the only argument of a guard.
const guardMode = "__guard"

// guardProcess is a guard that this process has started.
type guardProcess struct {
	process *os.Process
	pipe    *os.File
	orders  *gob.Encoder // into the pipe; it has a lock
	reports chan message // closed when the guard is gone
}

func (c *Client) startGuard() (*guardProcess, error) {
	ordersR, ordersW, ordersErr := os.Pipe()
	reportsR, reportsW, reportsErr := os.Pipe()
	if err := errors.Join(ordersErr, reportsErr); err != nil {
		return nil, err
	}
	cmd := exec.Command(self())
	cmd.Args = []string{os.Args[0], guardMode}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if term.IsTerminal(int(os.Stdin.Fd())) {
		cmd.Stdin = nil // only the foreground process group may read from a terminal
	}
	if c.opts.Output != nil {
		stdout, stderr := c.opts.Output, cmp.Or(c.opts.ErrorOutput, c.opts.Output)
		_, _ = stdout.Chmod(0o666), stderr.Chmod(0o666) // for a Command.User that opens /dev/stdout
		cmd.Stdin, cmd.Stdout, cmd.Stderr = nil, stdout, stderr
	}
	cmd.ExtraFiles = []*os.File{ordersR, reportsW, c.opts.Port}
	if c.opts.Port == nil {
		cmd.ExtraFiles[2] = ordersR // a placeholder
	}
	inherited := slices.Sorted(maps.Keys(c.opts.Inherited))
	for _, fd := range inherited {
		cmd.ExtraFiles = append(cmd.ExtraFiles, c.opts.Inherited[fd])
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err := startRegistered(cmd)
	ordersR.Close()
	reportsW.Close() // else reportsR never ends
	if err != nil {
		ordersW.Close()
		reportsR.Close()
		return nil, fmt.Errorf("start the guard: %w", err)
	}
	p := &guardProcess{process: cmd.Process, pipe: ordersW, orders: gob.NewEncoder(ordersW), reports: make(chan message)}
	go func() {
		defer close(p.reports)
		receive(reportsR, func(m message) { p.reports <- m })
		_ = cmd.Wait() // ReapOrphans may have been first
		unregister(cmd.Process.Pid)
		ordersW.Close()
	}()
	p.send(message{Kind: msgSetup, Session: c.opts.Session, Inherited: inherited})
	hangs := time.AfterFunc(startGrace, p.kill)
	<-p.reports // msgReady; if it has died instead, Run starts another one
	hangs.Stop()
	c.process.Store(p)
	return p, nil
}

func startRegistered(guard *exec.Cmd) error {
	guards.Lock()
	defer guards.Unlock()
	if err := guard.Start(); err != nil {
		return err
	}
	guards.pids[guard.Process.Pid] = true
	return nil
}

func unregister(pid int) {
	guards.Lock()
	defer guards.Unlock()
	delete(guards.pids, pid)
}

// send sends a message to the guard. A guard that does not read is frozen: send kills it.
func (p *guardProcess) send(m message) {
	_ = p.pipe.SetWriteDeadline(time.Now().Add(time.Second))
	if p.orders.Encode(m) != nil {
		p.kill()
	}
}

func (p *guardProcess) kill() { _ = p.process.Kill() }

// Signal sends sig to the main process of the command, if one runs. SIGKILL kills all of
// the command. Signal may be called concurrently with Run.
func (c *Client) Signal(sig syscall.Signal) {
	c.process.Load().send(message{Kind: msgSignal, Signal: sig})
}

// Close kills the guard, so that highlander itself has to end Options.Session. Call it last, after Run.
func (c *Client) Close() {
	p := c.process.Load()
	p.kill()
	for range p.reports { // until it is gone
	}
	_ = c.opts.Port.Close() // Port may be nil
}

// Run runs cmd and returns when nothing of it is left: no process it forked, directly or
// not. When ctx ends, or when the main process has ended and left others behind, the
// command gets cmd.StopSignal, and SIGKILL after cmd.Shutdown.
//
// Run calls deadline every 100 ms and sends the result to the guard. The guard kills the command at
// that time, even if highlander is frozen, and does not start a command later.
//
// The error is nil if the command was started and ended, in whatever way: Exit says how,
// and ctx whether it was told to. Otherwise it is ErrDeadline, ErrGuardDied, the cause of
// ctx if that ended first, or an *exec.Error if the command cannot be started. With
// ErrDeadline and ErrGuardDied, Exit says how the command ended. After ErrGuardDied the
// next Run starts a new guard, or returns why it cannot.
func (c *Client) Run(ctx context.Context, cmd Command, deadline func() time.Time) (Exit, error) {
	// The deadline is read before a new guard is started, as highlander may be frozen then.
	return c.run(ctx, Task{Command: cmd, Deadline: deadline}, instantOf(deadline()))
}

// run runs a task whose first deadline is until. Without Task.Background, what the main process
// leaves behind is stopped.
func (c *Client) run(ctx context.Context, task Task, until instant) (exit Exit, err error) {
	cmd, keep := task.Command, task.Background != nil
	if ctx.Err() != nil {
		return Exit{}, context.Cause(ctx)
	}
	if cmd.User != nil && !cmd.User.isOwn() && !maySignalOthers() {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: errCannotStopUser}
	}

	p := c.process.Load()
	select {
	case <-p.reports: // it has died: between commands a guard reports nothing
		if p, err = c.startGuard(); err != nil {
			return Exit{}, err
		}
	default:
	}
	cgroup := newCgroup(c.opts.Logger)
	defer cgroup.remove()
	p.send(message{Kind: msgStart, Command: cmd, Keep: keep, Cgroup: cgroup, Deadline: until})

	look := time.Tick(lookEvery)
	noReport := time.After(startGrace) // for the guard to report
	var outlasted <-chan time.Time     // other processes have outlasted the main process
	stop, group, expired := ctx.Done(), 0, false
	for {
		select {
		case m, alive := <-p.reports:
			switch {
			case !alive:
				endOrphans(group, cgroup)
				if expired || until.passed() {
					return exit, ErrDeadline
				}
				return exit, ErrGuardDied
			case m.Kind == msgStarted:
				if stop != nil && !expired {
					noReport = nil
				}
				group = m.PID
				exit = Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL} // if the guard dies
				c.opts.Logger.Info("command started", "pid", m.PID, "command", cmd.Args)
			case m.Kind == msgExited:
				exit = m.Exit
				c.opts.Logger.Info("command ended", "code", exit.Code, "signal", signalName(exit.Signal))
				if m.Others && keep {
					outlasted = time.After(stragglerTime)
				} else if m.Others {
					c.opts.Logger.Info("ending what the command left behind", "grace", cmd.Shutdown)
				}
			case m.Errno != 0:
				return exit, &exec.Error{Name: cmd.Path, Err: m.Errno}
			case m.Expired || expired || until.passed():
				return exit, ErrDeadline
			default:
				return exit, nil
			}
		case <-outlasted:
			if ctx.Err() == nil && exit.BeforeDeadline && !expired && !until.passed() {
				task.Background(exit)
			}
		case <-look:
			next := instantOf(task.Deadline()) // before the check, as highlander may be frozen between the two
			if until.passed() && !expired {    // highlander or the guard was frozen, or the lease is lost
				expired = true
				noReport = time.After(lookEvery)
			}
			if !expired {
				until = next
				p.send(message{Kind: msgDeadline, Deadline: until})
			}
		case <-stop:
			stop = nil
			p.send(message{Kind: msgStop})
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

//go:build unix

package guard

import (
	"cmp"
	"context"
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

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/lifefile"
)

const (
	startGrace = 10 * time.Second // how long the start of a command may take
	stopGrace  = 5 * time.Second  // how long after Command.Shutdown the command may take to be gone

	// stragglerTime is how long processes may outlast the main process without counting as
	// background processes. The reader of a process substitution is one that does.
	stragglerTime = 100 * time.Millisecond
)

// errCannotStopUser refuses a command that the guard could start, but not stop.
var errCannotStopUser = errors.New("to run a command as another user, highlander must be root with CAP_KILL, CAP_SETUID and CAP_SETGID")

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
	life    *lifefile.File               // of the node; nil if it has none. The Client with the Session owns it
}

// Start starts a guard. It takes a few milliseconds, and is meant to be called while there is nothing
// to run yet. On Linux it makes this process a subreaper.
//
// With a Session it creates the life file of the node, so call it before the node competes for a lease.
// Such a guard takes as long to start as highlander does. Only the first Run waits for that, since a
// restarted node may have to prove the death of its predecessor.
func Start(opts Options) (*Client, error) {
	if err := guardproc.BecomeSubreaper(); err != nil {
		return nil, err
	}
	if opts.Port != nil {
		defer opts.Port.Close()
		opts.Port = duplicate(opts.Port)
	}
	c := &Client{opts: opts}
	p, err := c.startGuard()
	if err != nil {
		return nil, err
	}

	if opts.Session.Server == "" {
		p.awaitReady()
	} else if c.life, err = lifefile.Create(opts.Session.Node); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		opts.Logger.Info("this node has no life file, so its host cannot prove its death", "error", err)
	}
	return c, nil
}

// guardProcess is a guard that this process has started.
type guardProcess struct {
	process *os.Process
	pipe    *os.File               // for orders
	reports chan guardproc.Message // closed when the guard is gone
	ready   bool                   // its first report was taken
}

func (c *Client) startGuard() (*guardProcess, error) {
	ordersR, ordersW, ordersErr := os.Pipe()
	reportsR, reportsW, reportsErr := os.Pipe()
	if err := errors.Join(ordersErr, reportsErr); err != nil {
		return nil, err
	}
	keepFromChildren()

	cmd := exec.Command(guardproc.Self())
	cmd.Args = []string{os.Args[0], guardproc.GuardMode}
	if c.opts.Session.Server != "" {
		cmd.Args = append(cmd.Args, guardproc.SessionMode)
	}
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // each processor costs memory
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if term.IsTerminal(int(os.Stdin.Fd())) || c.opts.Output != nil && !c.opts.KeepInput {
		cmd.Stdin = nil // only the foreground process group may read from a terminal
	}
	if c.opts.Output != nil {
		stdout, stderr := c.opts.Output, cmp.Or(c.opts.ErrorOutput, c.opts.Output)
		_, _ = stdout.Chmod(0o666), stderr.Chmod(0o666) // for a Command.User that opens /dev/stdout
		cmd.Stdout, cmd.Stderr = stdout, stderr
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
	p := &guardProcess{process: cmd.Process, pipe: ordersW, reports: make(chan guardproc.Message)}
	go func() {
		defer close(p.reports)
		var r guardproc.Receiver
		for r.Receive(reportsR.Read, func(m guardproc.Message) { p.reports <- m }) == nil {
		}
		_ = reportsR.Close()
		_ = cmd.Wait() // ReapOrphans may have been first
		unregister(cmd.Process.Pid)
		ordersW.Close()
	}()
	p.send(guardproc.Message{Kind: guardproc.MsgSetup, Session: c.opts.Session, Inherited: inherited})
	c.process.Store(p)
	return p, nil
}

// awaitReady waits until the guard takes messages, or has died.
func (p *guardProcess) awaitReady() {
	if !p.ready {
		defer time.AfterFunc(startGrace, p.kill).Stop()
		<-p.reports // MsgReady
		p.ready = true
	}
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
func (p *guardProcess) send(m guardproc.Message) {
	_ = p.pipe.SetWriteDeadline(time.Now().Add(time.Second))
	if guardproc.Send(p.pipe, m) != nil {
		p.kill()
	}
}

func (p *guardProcess) kill() { _ = p.process.Kill() }

// Signal sends sig to the main process of the command, if one runs. SIGKILL kills all of
// the command. Signal may be called concurrently with Run.
func (c *Client) Signal(sig syscall.Signal) {
	c.process.Load().send(guardproc.Message{Kind: guardproc.MsgSignal, Signal: sig})
}

// Close kills the guard, so that highlander itself has to end Options.Session. Call it last, after Run.
func (c *Client) Close() {
	p := c.process.Load()
	p.kill()
	for range p.reports { // until it is gone
	}
	_ = c.opts.Port.Close() // Port may be nil
	if c.opts.Session.Server != "" {
		c.life.Close()
	}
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
	return c.run(ctx, Task{Command: cmd, Deadline: deadline}, guardproc.InstantOf(deadline()))
}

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

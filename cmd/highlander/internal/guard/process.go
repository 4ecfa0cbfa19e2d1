//go:build unix

package guard

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/term"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

// guards has the PIDs of the guards of all Clients, which endOrphans must not mistake for orphans.
// The lock is held while a guard is started.
var guards = struct {
	sync.Mutex
	pids map[int]bool
}{pids: map[int]bool{}}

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
		allowReopening(stdout)
		allowReopening(stderr)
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
	_, _ = ordersR.Close(), reportsW.Close() // else reportsR never ends
	if err != nil {
		_, _ = ordersW.Close(), reportsR.Close()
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
		_ = ordersW.Close()
	}()
	p.send(guardproc.Message{Kind: guardproc.MsgSetup, Session: c.opts.Session, Inherited: inherited})
	c.process.Store(p)
	return p, nil
}

// allowReopening lets a command of another user open a pipe as /dev/stdout. It leaves a terminal
// alone, since that has a name by which anybody could open it.
func allowReopening(output *os.File) {
	if info, err := output.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		_ = output.Chmod(0o666) // the command still has the descriptor
	}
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
	if guardproc.Send(orderWriter{p.pipe}, m) != nil {
		p.kill()
	}
}

func (p *guardProcess) kill() { _ = p.process.Kill() }

//go:build linux

package lab

import (
	"context"
	"errors"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/test/cgroups"
)

// Throttle makes highlander share a hundredth of a CPU with a busy process, until end is called.
func (n *Node) Throttle() (end func() error, err error) {
	pids, err := n.pids()
	if err != nil {
		return nil, err
	}
	group, err := cgroups.LimitCPU(0.01)
	if err != nil {
		return nil, err
	}
	busy := exec.Command("sh", "-c", "while :; do :; done")
	busy.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := n.ns.start(busy); err != nil {
		return nil, errors.Join(err, group.Close())
	}

	end = func() error {
		_ = busy.Process.Kill()
		err := group.Close()
		_ = busy.Wait() // it reports the kill
		return err
	}
	if err := errors.Join(group.Add(busy.Process.Pid), group.Add(pids[Highlander])); err != nil {
		return nil, errors.Join(err, end())
	}
	return end, nil
}

// Exhaust leaves highlander the file descriptors that it has open, and no more, until end is called.
func (n *Node) Exhaust() (end func() error, err error) {
	pids, err := n.pids()
	if err != nil {
		return nil, err
	}
	var limit unix.Rlimit
	if err := unix.Prlimit(pids[Highlander], unix.RLIMIT_NOFILE, nil, &limit); err != nil {
		return nil, err
	}
	if err := unix.Prlimit(pids[Highlander], unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}, nil); err != nil {
		return nil, err
	}
	return func() error { return unix.Prlimit(pids[Highlander], unix.RLIMIT_NOFILE, &limit, nil) }, nil
}

// starve takes a resource from a highlander for as long as the fault lasts.
func starve(how func(*Node) (end func() error, err error)) script {
	return func(ctx context.Context, f *ongoing) error {
		if err := f.reserve(ctx, f.one); err != nil {
			return err
		}
		n := f.nodes[0]
		if err := n.awaitStartUp(ctx); err != nil {
			return err
		}
		if n.isStarting() { // it would exit, for a service manager to start it again
			f.begin(nil, "left out, because %s is still starting", n.Name)
			return nil
		}

		f.begin(f.nodes, "%s, for %v", f.role(n), f.For)
		end, err := how(n)
		if err != nil {
			return err
		}
		return errors.Join(pause(ctx, f.For), end())
	}
}

// awaitStartUp waits until highlander has started and competes for its lease. It gives up after some
// seconds: the nodes that highlander expects may be waiting for this fault to end.
func (n *Node) awaitStartUp(ctx context.Context) error {
	const limit = 10 * time.Second
	for n.age() < replacesGuardAfter || (n.age() < limit && n.isStarting()) {
		if err := pause(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) isStarting() bool { return len(n.logged("waiting for the lease")) == 0 }

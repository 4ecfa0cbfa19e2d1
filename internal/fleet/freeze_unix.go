//go:build unix

package fleet

import "syscall"

// These fail only if the process has ended, which is an event.

func (n *Node) freeze() { _ = n.cmd.Process.Signal(syscall.SIGSTOP) }
func (n *Node) wake()   { _ = n.cmd.Process.Signal(syscall.SIGCONT) }

// useOwnProcessGroup makes a frozen node end with its parent, although it cannot see its input close: the
// kernel sends SIGHUP and SIGCONT to a stopped process group that is orphaned.
func (n *Node) useOwnProcessGroup() { n.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

//go:build unix

package fleet

import "syscall"

// These fail only if the process has ended, which is an event.

func (n *Node) freeze() { _ = n.cmd.Process.Signal(syscall.SIGSTOP) }
func (n *Node) wake()   { _ = n.cmd.Process.Signal(syscall.SIGCONT) }

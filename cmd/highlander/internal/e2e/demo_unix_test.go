//go:build unix

package e2e

import (
	"os"
	"syscall"
	"testing"
)

// That nobody survives shows in the standard error of the processes, which all
// of them share: exits waits until the last one has closed it.

func TestInterruptedDemoEndsItsNodes(t *testing.T) {
	t.Parallel()
	demo := prepare(t, "demo")
	demo.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	demo.start()
	demo.stdout.next("Cutting")                                  // now no node is starting, which would not ignore SIGINT yet
	must(t, syscall.Kill(-demo.cmd.Process.Pid, syscall.SIGINT)) // Ctrl-C reaches the nodes, too
	demo.exits(1)
	if got := demo.stderr.all(); got != "highlander: interrupt signal received\n" {
		t.Errorf("it says %q", got)
	}
}

func TestKilledDemoLeavesNoNodes(t *testing.T) {
	t.Parallel()
	demo := start(t, "demo")
	demo.stdout.next("Cutting")
	demo.signal(os.Kill)
	demo.exits(-1)
}

package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"highlander/internal/sys/proc"
)

// guardOf returns the guard of a highlander.
func guardOf(t *testing.T, p *process) (pid int) {
	t.Helper()
	pollUntil(t, "a guard", func() bool { // it takes its name only after its start
		for _, child := range proc.Children(p.cmd.Process.Pid) {
			if child.Name == "hl-guard" {
				pid = child.PID
				return true
			}
		}
		return false
	})
	return pid
}

// The guard ends the command, which ignores SIGTERM, and only then another node runs it:
// the port of the dead one is open until then.
func TestTakeOverAfterTheDeathOfHighlander(t *testing.T) {
	t.Parallel()
	lock := filepath.Join(t.TempDir(), "lock")
	first, others := startThree(t, func(t *testing.T, url string) *process { return startLocked(t, url+"&"+longPatience, lock) })
	first.signal(os.Kill)
	begin := time.Now()
	oneRuns(t, others...)
	t.Logf("the take-over took %v", time.Since(begin))
	first.exits(-1)
	mustNotOverlap(t, others...)
}

func TestCommandThatIsDoneIsNotRunAgainWhenTheGuardIsKilled(t *testing.T) {
	t.Parallel()
	p := startNode(t, patientAlone, `trap "" TERM; echo ran; setsid sleep 1000 & exit 0`, "--shutdown", "1h")
	p.stderr.next("ending what the command left behind")
	must(t, syscall.Kill(guardOf(t, p), syscall.SIGKILL))
	p.exits(0)
	if n := p.stdout.count("ran"); n != 1 {
		t.Errorf("the command ran %d times", n)
	}
}

// Highlander lives, keeps the lease and runs the command again.
func TestCommandRunsAgainWhenTheGuardIsKilled(t *testing.T) {
	t.Parallel()
	lock := filepath.Join(t.TempDir(), "lock")
	holder, others := startThree(t, func(t *testing.T, url string) *process { return startLocked(t, url+"&"+longPatience, lock) })
	for range 2 {
		must(t, syscall.Kill(guardOf(t, holder), syscall.SIGKILL))
		holder.stderr.next("the guard died")
		holder.stdout.next("runs on")
	}
	mustNotOverlap(t, holder)
	for _, p := range others {
		if out := p.stdout.all(); out != "" {
			t.Errorf("another node has run it: %s", out)
		}
	}
}

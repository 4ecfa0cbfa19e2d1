package e2e

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/node"
	"highlander/gossip"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// thaw lets processes go on. The first to wake may have killed the next one, which
// has not answered it.
func thaw(t *testing.T, pids ...int) {
	t.Helper()
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGCONT); err != syscall.ESRCH {
			must(t, err)
		}
	}
}

// startThree starts three nodes, and returns the one that runs the command and
// the others.
func startThree(t *testing.T, start func(t *testing.T, url string) *process) (first *process, others []*process) {
	t.Helper()
	var nodes []*process
	for _, url := range clusterURLs(t, 3) {
		nodes = append(nodes, start(t, url))
	}
	first = oneRuns(t, nodes...)
	for _, p := range nodes {
		if p != first {
			p.stderr.next("another node holds the id")
			others = append(others, p)
		}
	}
	return first, others
}

// awaitSuccessor waits until one of the others runs the command, and the rest know that. Until then they
// are not the larger group, and a frozen holder that wakes would keep its lease.
func awaitSuccessor(t *testing.T, others []*process) *process {
	t.Helper()
	second := oneRuns(t, others...)
	for _, p := range others {
		if p != second {
			p.stderr.next("another node holds the id")
		}
	}
	return second
}

// The guard kills the command, which ignores SIGTERM, before others give highlander up.
// The lock says so: the next one takes it when it starts.
func TestCommandOfAFrozenHighlanderIsKilledBeforeAnotherStarts(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	lock := filepath.Join(t.TempDir(), "lock")
	first, others := startThree(t, func(t *testing.T, url string) *process { return startLocked(t, url, lock) })
	frozenAt := time.Now()
	must(t, servers.Freeze(first.cmd.Process.Pid))
	awaitSuccessor(t, others)
	if took := time.Since(frozenAt); took >= gossip.DefaultPatience {
		t.Errorf("the take-over took %v: the node has the patience of the library", took)
	}
	thaw(t, first.cmd.Process.Pid)
	first.stderr.next("lease lost")
	mustNotOverlap(t, append(others, first)...)
}

// The successor is frozen while the first holder wakes, so the first holder cannot learn of the take-over
// before it stalls again. If the first holder only waited for a fixed time before restarting its command, that
// time would pass during the second stall.
func TestHolderThatStallsTwiceStartsNoSecondCommand(t *testing.T) {
	t.Parallel()
	lock := filepath.Join(t.TempDir(), "lock")
	urls := clusterURLs(t, 2)
	first := startLocked(t, urls[0]+"&expect=1", lock)
	first.stdout.next("runs on")
	second := startLocked(t, urls[1]+"&"+longPatience, lock, guardMayStall)
	second.stderr.next("another node holds the id")

	must(t, servers.Freeze(first.cmd.Process.Pid))
	second.stdout.next("runs on")
	must(t, servers.Freeze(second.cmd.Process.Pid)) // its patience keeps its command alive
	thaw(t, first.cmd.Process.Pid)
	first.stderr.next("highlander was frozen")
	must(t, servers.Freeze(first.cmd.Process.Pid))
	time.Sleep(5 * time.Second) // the duration of the fault
	thaw(t, first.cmd.Process.Pid)
	time.Sleep(500 * time.Millisecond) // long enough to start a second command by mistake

	thaw(t, second.cmd.Process.Pid)
	first.stderr.next("lease lost")
	mustNotOverlap(t, first, second)
}

// Nobody is left who could kill the command: it lives on beside the next one.
// What protects then is the token, and the first that gets to run kills it.
func TestWithHighlanderAndGuardFrozenOnlyTheTokenProtects(t *testing.T) {
	t.Parallel()
	pulse := newPulse(t)
	first, others := startThree(t, func(t *testing.T, url string) *process {
		p := prepareNode(t, url, `echo "runs on $HIGHLANDER_NODE with $HIGHLANDER_TOKEN"
			exec 9<>"$PULSE"
			trap '' TERM
			while :; do echo "tick"; echo "token $HIGHLANDER_TOKEN" >&9; sleep 0.2; done`, "--shutdown", "1h")
		p.cmd.Env = append(p.cmd.Env, "PULSE="+pulse.path)
		p.start()
		return p
	})
	all := []int{first.cmd.Process.Pid, guardOf(t, first)}
	must(t, servers.Freeze(all...))
	second := awaitSuccessor(t, others)
	ticks := first.stdout.count("tick")
	pollUntil(t, "the command of the frozen node to live on", func() bool { return first.stdout.count("tick") > ticks })
	// A resource that refuses what has a lower token than it has seen.
	older, newer := tokenIn(t, first), tokenIn(t, second)
	if newer <= older {
		t.Errorf("the tokens are %d and then %d", older, newer)
	}

	thaw(t, first.cmd.Process.Pid) // and not the guard: highlander kills both, without the time to stop
	first.stderr.has("lease lost")
	first.stderr.has("child stopped")
	for _, p := range append(others, first) {
		p.signal(syscall.SIGKILL)
	}
	pulse.stops()
}

func TestPatienceLetsTheCommandOutliveAFreezeOfHighlander(t *testing.T) {
	t.Parallel()
	first, second := patientPair(t)
	frozen := newMarker(t)
	holder := startNode(t, first, "echo up; "+frozen.await()+"; sleep 5; echo survived\n"+forever)
	holder.stdout.next("up")
	standby := startStandby(t, second, forever)

	must(t, servers.Freeze(holder.cmd.Process.Pid))
	frozen.set()
	holder.stdout.next("survived")
	standby.mustHavePrinted("")
	thaw(t, holder.cmd.Process.Pid)

	holder.stdout.next("runs on")
	holder.signal(syscall.SIGTERM)
	holder.exits(7)
	standby.stdout.next("runs on")
}

// With a quorum, the guard lets the command outlive a stall that would have killed it without one,
// and still kills it before another node starts.
func TestWithAQuorumTheCommandOutlivesAShortFreeze(t *testing.T) {
	t.Parallel()
	lock, frozen := filepath.Join(t.TempDir(), "lock"), newMarker(t)
	stall := node.FrozenAfter(node.DefaultPatience) + 200*time.Millisecond
	script := fmt.Sprintf("(%s; sleep %.1f; echo survived) &\n%s", frozen.await(), stall.Seconds(), lockedForever)
	first, others := startThree(t, func(t *testing.T, url string) *process {
		p := prepareNode(t, url+"&quorum=2", script, "--shutdown", "1s")
		p.cmd.Env = append(p.cmd.Env, "LOCK="+lock, guardMayStall)
		p.start()
		return p
	})

	must(t, servers.Freeze(first.cmd.Process.Pid))
	frozen.set()
	first.stdout.next("survived")
	awaitSuccessor(t, others)
	thaw(t, first.cmd.Process.Pid)
	first.stderr.next("lease lost")
	mustNotOverlap(t, append(others, first)...)
}

package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/sys/lifefile"
	"highlander/internal/sys/proc"
	"highlander/internal/test/suite"
)

// lastingCluster returns a cluster whose sessions do not expire during a test.
func lastingCluster(t *testing.T) string {
	t.Helper()
	s := *sharedServer(t, "etcd", startEtcd)
	s.url = s.other(t)
	return s.with("ttl=10m")
}

// daemonizing starts a process that leaves the command's session, prints its PID, and keeps none
// of the command's descriptors.
const daemonizing = `setsid sleep 1000 </dev/null >/dev/null 2>&1 & echo "daemon $! of $HIGHLANDER_NODE"; exec sleep 1000`

// daemonOf waits until the command daemonizing runs, and returns its daemon and its node.
func daemonOf(t *testing.T, out *output) (pid int, node string) {
	t.Helper()
	_, line, _ := strings.Cut(out.next("daemon ", "#"), "daemon ")
	words := strings.Fields(line)
	pid, err := strconv.Atoi(words[0])
	must(t, err)
	return pid, strings.Trim(words[2], `"`)
}

func freeze(t *testing.T, pid int) {
	t.Helper()
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	pollUntil(t, "a process to stop", func() bool { p, _ := proc.Read(pid); return p.State == 'T' })
}

// killAtOnce kills processes so that none can react to the death of another.
func killAtOnce(t *testing.T, pids ...int) {
	t.Helper()
	for _, pid := range pids {
		freeze(t, pid)
	}
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended with its PID namespace
	}
}

// survive kills processes at once. The daemon survives them until the test ends.
func survive(t *testing.T, daemon int, node string, killed ...int) {
	t.Helper()
	process, err := os.FindProcess(daemon)
	must(t, err)
	t.Cleanup(func() {
		must(t, process.Kill())
		lifefile.Discard(node)
	})
	killAtOnce(t, killed...)
}

func mustNotBeProvedDead(t *testing.T, node string) {
	t.Helper()
	neighbour := lifefile.Find(node)
	if neighbour == nil {
		t.Fatal("the node has no life file")
	}
	if neighbour.AwaitDeath(t.Context()) == nil {
		t.Error("the node is proved dead while a process of its command runs")
	}
}

func TestKilledHighlanderIsDeadOnlyWhenItsGuardHasEndedTheCommand(t *testing.T) {
	t.Parallel()
	url, lock := lastingCluster(t), filepath.Join(t.TempDir(), "lock")
	first := startLocked(t, url, lock)
	node := strings.Fields(first.stdout.next("runs on"))[2]
	guard := guardOf(t, first)
	freeze(t, guard)
	t.Cleanup(func() { _ = syscall.Kill(guard, syscall.SIGCONT) })

	first.signal(os.Kill)
	second := startLocked(t, url, lock)
	second.stderr.next("another node holds the id")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := lifefile.Find(node).AwaitDeath(ctx); ctx.Err() == nil {
		t.Errorf("the wait for the node's death has ended before its guard: %v", err)
	}

	must(t, syscall.Kill(guard, syscall.SIGCONT))
	second.stdout.next("runs on")
	first.exits(-1)
	mustNotOverlap(t, first, second)
	if lifefile.Find(node) != nil {
		t.Error("the life file is left")
	}
}

func TestDeathOfHighlanderAndGuardIsNoProofWhileACommandRuns(t *testing.T) {
	t.Parallel()
	url := lastingCluster(t)
	p := startNode(t, url, daemonizing)
	daemon, node := daemonOf(t, p.stdout)
	standby := startNode(t, url, forever)
	standby.stderr.next("another node holds the id")

	survive(t, daemon, node, guardOf(t, p), p.cmd.Process.Pid)
	p.exits(-1)
	mustNotBeProvedDead(t, node)
	standby.stderr.next("level=WARN", "was killed with its guard", node)
}

func TestDeathOfHighlanderAndGuardIsAProofIfNoCommandRuns(t *testing.T) {
	t.Parallel()
	url := lastingCluster(t)
	args := []string{"cron", "--cluster", url, "--id", "job", "--schedule", "@yearly", "--", "true"}
	first := start(t, args...)
	first.stderr.next("lease acquired")

	killAtOnce(t, guardOf(t, first), first.cmd.Process.Pid)
	first.exits(-1)
	start(t, args...).stderr.next("lease acquired")
}

// The guard that ends the session survives, but not the one that could end the command.
func TestSessionOfCronLastsIfTheGuardOfARunWasKilledToo(t *testing.T) {
	t.Parallel()
	url := lastingCluster(t)
	p := start(t, "cron", "--cluster", url, "--id", "job", "--schedule", "@every 1s", "--", "sh", "-c", daemonizing)
	daemon, node := daemonOf(t, p.stdout)
	running, _ := proc.Read(daemon)
	command, _ := proc.Read(running.Parent)

	survive(t, daemon, node, command.Parent, p.cmd.Process.Pid)
	p.exits(-1)
	mustNotBeProvedDead(t, node)
	status := start(t, "status", "--json", "--cluster", url)
	status.exits(0)
	if holders := viewIn(t, status).Holders; len(holders) != 1 || holders[0].Node != node {
		t.Errorf("the holders are %+v, want %s", holders, node)
	}
}

func TestRestartedContainerProvesTheDeathOfItsFirstProcess(t *testing.T) {
	t.Parallel()
	container := []string{"unshare", "--pid", "--fork", "--mount-proc", "--kill-child"}
	suite.Need(t, "pid-namespace", exec.Command(container[0], append(container[1:], "true")...).Run())
	url, lock := lastingCluster(t), filepath.Join(t.TempDir(), "lock")
	first := prepareNode(t, url, lockedForever).under(container...)
	first.cmd.Env = append(first.cmd.Env, "LOCK="+lock)
	first.start()
	first.stdout.next("runs on")

	init := proc.Children(first.cmd.Process.Pid)[0].PID
	killAtOnce(t, proc.Children(init)[0].PID, init)
	first.await(first.ended, "the container to end")
	second := startLocked(t, url, lock)
	second.stderr.next("a node is given up", "dead=true")
	second.stdout.next("runs on")
	mustNotOverlap(t, second)
}

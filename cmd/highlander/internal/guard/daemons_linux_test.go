package guard

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
	"highlander/internal/test/suite"
)

// startDaemon returns a job whose command has succeeded, and has left a daemon that ignores SIGTERM.
// The command carries out the given words first.
func startDaemon(t *testing.T, s *guardSet, first ...string) *job {
	t.Helper()
	j := startJob(t, s, 1, append(first, "fork-setsid", "parent-exit:0", "ignore-term", "join", "hold")...)
	await(t, j.detached)
	return j
}

func TestDaemonEndsOnlyWithItsOwnJob(t *testing.T) {
	for name, first := range map[string]string{"marked": "", "behind sudo": "unmark"} {
		t.Run(name, func(t *testing.T) {
			inSharedGuard(t, func(t *testing.T, s *guardSet) {
				start := func() *job { return startDaemon(t, s, strings.Fields(first)...) }
				timedOut, stopped, moved, expired, other := start(), start(), start(), start(), start()

				timedOut.stop()
				stopped.stopDaemons(errByOperator)
				stopped.mustEnd(t, 0, nil)
				moved.stopDaemons(nil)
				moved.mustEnd(t, 0, nil)
				expireInGuard(s, 4)
				expired.mustEnd(t, 0, ErrDeadline)
				timedOut.mustRun(t)
				other.mustRun(t)
			})
		})
	}
}

// startDaemonAndWorker returns a job as of "gpg; worker &". Its members are the daemon and the worker.
func startDaemonAndWorker(t *testing.T, s *guardSet) *job {
	t.Helper()
	daemon, worker := newListener(t), newListener(t)
	c := daemon.command(t, "ignore-term", "join", "hold")
	c.Args = append([]string{"sh", "-c", `setsid "$@" & LISTENER=$0 "$@" &`, worker.path, c.Path}, c.Args[1:]...)
	c.Path = "/bin/sh"
	j := orderJob(t, s, c)
	j.members = append(daemon.wait(t, 1), worker.wait(t, 1)...)
	await(t, j.background)
	return j
}

func TestStopOfBackgroundProcessesSparesTheDaemonOfTheirRun(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		j := startDaemonAndWorker(t, s)
		j.stop()
		await(t, j.detached)
		mustBeGone(t, j.members[1:])
		j.members = j.members[:1]
		j.mustRun(t)
	})
}

func TestDeadlineEndsADaemonTogetherWithBackgroundProcesses(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		j := startDaemonAndWorker(t, s)
		expireInGuard(s, 1)
		j.mustEnd(t, 0, ErrDeadline)
	})
}

func TestProcessThatLeavesItsSessionLaterIsADaemon(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		j := startJob(t, s, 1, "fork", "parent-exit:0", "join", "setsid-when-told", "hold")
		await(t, j.background)
		_, _ = j.members[0].conn.Write([]byte{0})
		await(t, j.detached)
	})
}

func TestCommandThatFailsLeavesADaemon(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		j := startJob(t, s, 1, "fork-setsid", "parent-exit:2", "join", "hold")
		await(t, j.detached)
		j.stop()
		j.mustRun(t)
		j.stopDaemons(nil)
		j.mustEnd(t, 2, nil)
	})
}

func TestCommandThatSucceedsAtTheStopSignalLeavesNoDaemon(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		listener := newListener(t)
		c := listener.command(t, "ignore-term", "join", "hold")
		c.Args = append([]string{"sh", "-c", `trap 'exit 0' TERM; setsid "$@" & wait`, "sh", c.Path}, c.Args[1:]...)
		c.Path = "/bin/sh"
		j := orderJob(t, s, c)
		j.members = listener.wait(t, 1)
		j.stop()
		await(t, j.ended)
		mustBeGone(t, j.members)
	})
}

// startUnknownOrphan returns two runs, the second of which has left a daemon behind sudo. Without a
// cgroup, the guard cannot tell whose it is.
func startUnknownOrphan(t *testing.T) (earlier, owner *job) {
	roots := cgroupRoots
	t.Cleanup(func() { cgroupRoots = roots })
	cgroupRoots = nil
	s := startGuard(t).guardSet

	earlier = startJob(t, s, 1, "join", "hold")
	owner = startJob(t, s, 1, "unmark", "fork-setsid", "parent-wait", "join", "hold")
	time.Sleep(proc.Tick) // start times are no finer
	later := startJob(t, s, 1, "join", "hold")
	daemon, _ := proc.Read(owner.members[0].pid)
	killAtOnce(t, daemon.Parent)
	await(t, owner.detached)

	later.stopDaemons(nil)
	await(t, later.ended)
	earlier.stop()
	await(t, earlier.detached)
	owner.mustRun(t)
	return earlier, owner
}

func TestUnknownOrphanIsStoppedWithTheLastJobThatMayOwnIt(t *testing.T) {
	earlier, owner := startUnknownOrphan(t)
	earlier.stopDaemons(errByOperator)
	await(t, earlier.ended)
	owner.mustRun(t)
	owner.stopDaemons(errByOperator)
	owner.mustEnd(t, 128+9, nil)
}

func TestUnknownOrphanEndsWithTheFirstLeaseThatMayCoverIt(t *testing.T) {
	earlier, owner := startUnknownOrphan(t)
	earlier.stopDaemons(nil)
	await(t, earlier.ended)
	mustBeGone(t, owner.members)
}

// Under gVisor no process has a mark, not even a command that is starting.
func TestStartingCommandIsNoDaemonOfAnotherRun(t *testing.T) {
	roots := cgroupRoots
	t.Cleanup(func() { cgroupRoots = roots })
	cgroupRoots = nil
	g := startGuard(t)
	suite.Must(t, unix.Prlimit(g.pid(), unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: 1000, Max: 1000}, nil))
	s := g.guardSet
	other := startJob(t, s, 1, "join", "hold")

	listener := newListener(t)
	slow := listener.command(t, "join", "hold")
	slow.Path = t.TempDir() + "/slow"
	copyOfThis(t, slow.Path)
	allow := holdExec(t, slow.Path)
	starting := orderJob(t, s, slow)
	awaitChildren(t, g.pid(), 2)

	other.stopDaemons(nil)
	waitEnd(t, other.members)
	awaitChildren(t, g.pid(), 1)
	allow()
	starting.members = listener.wait(t, 1)
	await(t, other.ended)
	starting.mustRun(t)
	select {
	case <-other.detached:
		t.Error("the other run had a daemon")
	default:
	}
}

func TestCommandLeadsASession(t *testing.T) {
	m := startJob(t, startGuard(t).guardSet, 1, "join", "hold").members[0]
	if p, _ := proc.Read(m.pid); p.Session != m.pid {
		t.Errorf("the command is %+v", p)
	}
}

package guard

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/hooks"
	"highlander/internal/sys/proc"
	"highlander/internal/test/suite"
)

// job is a run whose background processes keep running, as under cron.
type job struct {
	members     []*member
	stop        context.CancelFunc
	stopDaemons context.CancelCauseFunc // with errByOperator, or else as the end of the lease does
	lost        atomic.Bool             // its deadline has passed
	started     chan outcome
	background  chan outcome
	detached    chan outcome
	ended       chan outcome
}

var errByOperator = errors.New("stopped by an operator")

// orderJob runs a command in the background, at most until the test ends.
func orderJob(t *testing.T, s *guardSet, c Command) *job {
	lease, stopDaemons := context.WithCancelCause(t.Context())
	ctx, stop := context.WithCancel(lease)
	j := &job{
		stop: stop, stopDaemons: stopDaemons,
		started: make(chan outcome), background: make(chan outcome), detached: make(chan outcome), ended: make(chan outcome, 1),
	}
	c.Shutdown = 50 * time.Millisecond
	task := Task{Command: c, Deadline: j.deadline, Started: func(int) { close(j.started) }, Background: func(Exit) { close(j.background) }}
	task.Daemons = &Daemons{
		Allowed:    true,
		Detach:     func(Exit) context.Context { close(j.detached); return lease },
		KeepsLease: func(cause error) bool { return cause == errByOperator },
	}
	go func() {
		defer close(j.ended)
		exit, err := s.run(ctx, task)
		j.ended <- outcome{exit, err}
	}()
	t.Cleanup(func() { await(t, j.ended) })
	return j
}

// startJob returns a job once the given number of its processes have joined.
func startJob(t *testing.T, s *guardSet, processes int, words ...string) *job {
	t.Helper()
	listener := newListener(t)
	j := orderJob(t, s, listener.command(t, words...))
	await(t, j.started)
	j.members = listener.wait(t, processes)
	return j
}

func (j *job) deadline() time.Time {
	if j.lost.Load() {
		return time.Now()
	}
	return tomorrow
}

// tomorrow is a deadline that does not move, so that no renewal wakes the guard.
var tomorrow = time.Now().Add(24 * time.Hour)

func (j *job) mustEnd(t *testing.T, code int, err error) {
	t.Helper()
	want(t, await(t, j.ended), code, err)
	mustBeGone(t, j.members)
}

func (j *job) mustRun(t *testing.T) {
	t.Helper()
	for _, m := range j.members {
		if !lives(m.pid) || len(j.ended) > 0 {
			t.Errorf("process %d, or its run, has ended", m.pid)
		}
	}
}

// expireInGuard lets a deadline pass for the guard alone, as if highlander were frozen. Otherwise a
// stall of 100 ms would get the guard killed. Runs are numbered from 1.
func expireInGuard(s *guardSet, id guardproc.RunID) {
	s.all()[0].send(guardproc.Message{Kind: guardproc.MsgDeadline, Run: id, Deadline: 1})
}

// inSharedGuard runs a test with one guard for all its runs, with and without cgroups. The test must
// not be parallel.
func inSharedGuard(t *testing.T, test func(t *testing.T, s *guardSet)) {
	t.Run("with a cgroup", func(t *testing.T) {
		needCgroup(t)
		test(t, startGuard(t).guardSet)
	})
	t.Run("without a cgroup", func(t *testing.T) {
		roots := cgroupRoots
		t.Cleanup(func() { cgroupRoots = roots })
		cgroupRoots = nil
		test(t, startGuard(t).guardSet)
	})
}

func TestEndOfARunSparesTheOthersInItsGuard(t *testing.T) {
	for name, tc := range map[string]struct {
		words           string
		processes, code int
	}{
		"orphan of a running command":   {"fork-daemon fork-setsid", 4, 128 + 9},
		"unmarked in the process group": {"unmark fork parent-exit:3", 1, 3},
		"su in the foreground":          {"unmark fork-setsid", 2, 128 + 9},
	} {
		t.Run(name, func(t *testing.T) {
			inSharedGuard(t, func(t *testing.T, s *guardSet) {
				start := func() *job {
					j := startJob(t, s, tc.processes, strings.Fields(tc.words+" ignore-term join hold")...)
					if tc.code == 3 {
						await(t, j.background)
					}
					return j
				}
				earlier, stopped, expired, later := start(), start(), start(), start()
				startJob(t, s, 0, "exit:4").mustEnd(t, 4, nil)

				stopped.stop()
				stopped.mustEnd(t, tc.code, nil)
				expired.mustRun(t)
				expireInGuard(s, 3)
				expired.mustEnd(t, tc.code, ErrDeadline)
				earlier.mustRun(t)
				later.mustRun(t)
			})
		})
	}
}

// su dies of the stop signal, and its child takes its time in a session of its own.
func TestOrphanOfAStoppedRunIsNotShared(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		earlier, listener := startJob(t, s, 1, "join", "hold"), newListener(t)
		client := &Client{s}
		ctx, stop := context.WithCancel(t.Context())
		ended := client.inBackground(ctx, listener.command(t, "unmark", "fork-setsid", "parent-wait", "join", "report-signals", "hold"))
		orphan := listener.wait(t, 1)[0]
		orphan.next(t)
		stop()
		orphan.next(t) // the stop signal

		earlier.stop()
		await(t, earlier.ended)
		if !lives(orphan.pid) {
			t.Error("the orphan was killed with another run")
		}
		_ = orphan.conn.Close()
		want(t, await(t, ended), 128+15, nil)
	})
}

func TestRunLastsWhileItsDaemonForksAllTheTime(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		other, listener := startJob(t, s, 1, "join", "hold"), newListener(t)
		hopping := orderJob(t, s, listener.command(t, "fork-hop"))
		listener.wait(t, 30)
		if len(hopping.ended) > 0 {
			t.Fatal("the run has ended before its daemon")
		}
		hopping.stopDaemons(errByOperator)
		await(t, hopping.ended)
		if left := proc.Children(s.all()[0].pid); len(left) != 1 {
			t.Errorf("the guard has the children %v", left)
		}
		other.mustRun(t)
	})
}

// awaitChildren waits until a guard has so many children.
func awaitChildren(t *testing.T, guard, n int) {
	t.Helper()
	for begin := time.Now(); len(proc.Children(guard)) != n; time.Sleep(time.Millisecond) {
		if time.Since(begin) > suite.Timeout {
			t.Fatalf("the guard has the children %v, want %d", proc.Children(guard), n)
		}
	}
}

func TestBadStartsSpareTheOthersInTheGuard(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		expired, other := startJob(t, s, 1, "join", "hold"), startJob(t, s, 1, "join", "hold")
		orderJob(t, s, Command{Path: "./missing", Dir: "/missing"}).mustEnd(t, 0, syscall.ENOENT)

		slow := Command{Path: filepath.Join(t.TempDir(), "slow")}
		suite.Must(t, os.WriteFile(slow.Path, []byte("#!/bin/sh\n"), 0o755))
		holdExec(t, slow.Path)
		hanging := orderJob(t, s, slow)
		awaitChildren(t, s.all()[0].pid, 3)

		// These orders wait behind the start, and are large enough to trigger a garbage collection.
		var waiting []*job
		for range 5 {
			waiting = append(waiting, orderJob(t, s, Command{Path: "/missing", Env: largeEnv}))
		}
		for starting := 0; starting <= len(waiting) && len(hanging.ended) == 0; time.Sleep(time.Millisecond) {
			starting = s.all()[0].runs.load().starting
		}
		expireInGuard(s, 1)
		expired.mustEnd(t, 128+9, ErrDeadline)
		for _, j := range append(waiting, hanging) {
			j.stop()
			j.mustEnd(t, 128+9, nil)
		}
		other.mustRun(t)
	})
}

func TestAllRunsOfAGuardEndWhenEitherSideFails(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*testing.T, *highlander){
		"highlander is killed": func(t *testing.T, h *highlander) { killAtOnce(t, h.cmd.Process.Pid) },
		"highlander is frozen": func(t *testing.T, h *highlander) { freeze(t, h.cmd.Process.Pid) },
		"the guard is killed":  func(t *testing.T, h *highlander) { killAtOnce(t, h.guard) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withAndWithoutCgroup(t, func(t *testing.T, wrap func(*exec.Cmd)) {
				t.Parallel()
				listener := newListener(t)
				h := launch(t, listener.command(t, "fork-daemon", "unmark", "fork-daemon", "join", "hold"), func(cmd *exec.Cmd) {
					wrap(cmd)
					if name == "highlander is frozen" {
						withShortDeadline(cmd)
					}
				})
				h.ready(t)
				h.tell(t, "run-three")
				members := listener.wait(t, 3*4)
				fail(t, h)
				waitEnd(t, members)
			})
		})
	}
}

func TestFrozenGuardIsKilledAtTheDeadlineOfOneOfItsRuns(t *testing.T) {
	inSharedGuard(t, func(t *testing.T, s *guardSet) {
		expired, other := startJob(t, s, 2, "fork-daemon", "join", "hold"), startJob(t, s, 2, "fork-daemon", "join", "hold")
		freeze(t, s.all()[0].pid)
		expired.lost.Store(true)
		expired.mustEnd(t, 128+9, ErrDeadline)
		other.mustEnd(t, 128+9, ErrGuardDied)
	})
}

func TestGuardKillsThoughNobodyReadsItsReports(t *testing.T) {
	s := startGuard(t).guardSet
	first, second, p := startJob(t, s, 1, "join", "hold"), startJob(t, s, 1, "join", "hold"), s.all()[0]
	p.runs.mu.Lock() // highlander stops at the next report
	defer p.runs.mu.Unlock()

	// These runs are too late to start, and their reports are more than the pipe holds.
	for id := guardproc.RunID(3); id < 1000; id++ {
		p.runs.entries[id] = &runEntry{deadline: newDeadline(inAnHour), reports: make(chan guardproc.Message, 1)}
		p.send(guardproc.Message{Kind: guardproc.MsgStart, Run: id})
	}
	expireInGuard(s, 1)
	waitEnd(t, first.members)
	expireInGuard(s, 2)
	waitEnd(t, second.members)
}

// The guard cannot reap a process while its tracer does not wait for it, so SIGKILL seems to fail.
func TestProcessThatOutlastsSIGKILLIsNamedAndSparesTheOthersInItsGuard(t *testing.T) {
	t.Parallel()
	s, holder, listener := startGuard(t).guardSet, newFakeHolder(), newListener(t)
	other := startJob(t, s, 1, "join", "hold")
	c := listener.command(t, "join", "hold")
	c.Shutdown = 0
	ctx, stop := context.WithCancel(hooks.WithHolder(t.Context(), holder))
	ended := (&Client{s}).inBackground(ctx, c)
	stuck := listener.wait(t, 1)
	pid := stuck[0].pid
	release := holdZombie(t, pid)

	stop()
	for range 2 { // the second report comes after stopGrace
		if err := holder.next(t); !strings.Contains(fmt.Sprint(err), fmt.Sprintf("process %d (guard.test) outlived SIGKILL", pid)) {
			t.Errorf("the status has the error %v", err)
		}
	}
	other.mustRun(t)
	if len(ended) > 0 {
		t.Error("the run has ended before its process")
	}

	waitEnd(t, stuck)
	release()
	suite.Must(t, await(t, ended).err)
	for holder.next(t) != nil { // until the error is cleared
	}
}

func TestProcessThatOutlastsItsGuardAndSIGKILLIsNamed(t *testing.T) {
	g, holder, listener := startGuard(t), newFakeHolder(), newListener(t)
	ended := g.inBackground(hooks.WithHolder(t.Context(), holder), listener.command(t, "join", "hold"))
	pid := listener.wait(t, 1)[0].pid
	release := holdZombie(t, pid)

	killAtOnce(t, g.pid())
	if err := holder.next(t); !strings.Contains(fmt.Sprint(err), fmt.Sprintf("process %d (guard.test) outlived SIGKILL", pid)) {
		t.Errorf("the status has the error %v", err)
	}
	release()
	if err := await(t, ended).err; !errors.Is(err, ErrGuardDied) {
		t.Errorf("Run returned %v", err)
	}
}

// holdZombie has another process trace a process, which cannot be reaped until release is called.
func holdZombie(t *testing.T, pid int) (release func()) {
	t.Helper()
	listener := newListener(t)
	c := listener.command(t, "join", fmt.Sprint("trace:", pid), "hold")
	tracer := &exec.Cmd{Path: c.Path, Args: c.Args, Env: c.Env}
	suite.Must(t, tracer.Start())
	release = sync.OnceFunc(func() { _, _ = tracer.Process.Kill(), tracer.Wait() })
	t.Cleanup(release)
	if result := listener.wait(t, 1)[0].next(t); result != "<nil>" {
		suite.Need(t, "ptrace", errors.New(result))
	}
	return release
}

// fakeHolder gets the errors that the status of an id would show.
type fakeHolder struct {
	hooks.Holder
	stuck chan error
}

func newFakeHolder() fakeHolder         { return fakeHolder{stuck: make(chan error, 100)} }
func (h fakeHolder) SetStuck(err error) { h.stuck <- err }

func (h fakeHolder) next(t *testing.T) error {
	t.Helper()
	select {
	case err := <-h.stuck:
		return err
	case <-time.After(suite.Timeout):
		t.Fatal("the status has not changed")
		return nil
	}
}

//go:build linux

package guardproc

import (
	"bytes"
	"fmt"
	"math/rand"
	"os"
	"reflect"
	"runtime"
	"syscall"
	"testing"
	"testing/quick"
	"time"

	"highlander/internal/test/suite"
)

// Most tests of the guard are in package guard, with real processes.

// testGuard is a guard with one command, and the test takes its steps.
type testGuard struct {
	*guard
	run  *run
	peer int // highlander's end of the socket for both orders and reports
}

func guardWithCommand(t *testing.T, deadline Instant) testGuard {
	t.Helper()
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	suite.Must(t, err)
	launches := make(chan *launch, 1)
	tr := &subreaperTracker{}
	g := &guard{tracker: tr, orders: orderSocket{fd: ends[0]}, reports: reportPipe{fd: ends[0]}, launches: launches, bootTimer: newBootTimer(), pollTimer: time.NewTimer(time.Hour)}
	t.Cleanup(func() {
		for _ = syscall.Close(ends[1]); len(g.runs) > 0; runtime.Gosched() {
			g.step()
		}
		_ = syscall.Close(ends[0])
	})

	start := Message{Kind: MsgStart, Deadline: never, Command: Command{Path: "/bin/sh", Args: []string{"sh", "-c", "exec sleep 60"}}}
	suite.Must(t, syscall.Sendmsg(ends[1], Append(nil, start), syscall.UnixRights(0, 1, 2), nil, 0))
	g.step()
	result := (<-launches).start()
	g.onLaunched(result)
	suite.Must(t, result.err)
	tr.listIsStale = false // the command is no child of the main thread, so no list would have it
	g.step()
	g.pollTimer.Stop()
	g.runs[0].deadline = deadline
	return testGuard{guard: g, run: g.runs[0], peer: ends[1]}
}

func (g testGuard) stepAfter(order []byte) {
	_, _ = syscall.Write(g.peer, order)
	g.step()
}

func TestDeadlineThatIsReadLateCountsOnlyIfItWasIssuedInTime(t *testing.T) {
	for name, delay := range map[string]Instant{"in time": -1, "too late": 0} {
		t.Run(name, func(t *testing.T) {
			passed := Now()
			g := guardWithCommand(t, passed)
			g.stepAfter(Append(nil, Message{Kind: MsgDeadline, Deadline: never, Issued: passed + delay}))
			if want := delay >= 0; g.run.expired != want {
				t.Errorf("expired is %v, want %v", g.run.expired, want)
			}
		})
	}
}

// A command that is killed without having expired would count as one that has ended by itself.
func TestCommandThatIsKilledAtItsDeadlineHasExpired(t *testing.T) {
	deadline := Now()
	r := guardWithCommand(t, deadline).run
	processes := r.tree.(*tree)
	processes.cgroup = Cgroup(t.TempDir()) // takes the first kill, and spares the command
	for _, at := range []Instant{deadline - 1, deadline} {
		if r.check(at); processes.killed != (at == deadline) || r.expired != processes.killed {
			t.Errorf("%d ns before the deadline: killed is %v, and expired is %v", deadline-at, processes.killed, r.expired)
		}
	}
	r.moveDeadline(never, deadline-1)
	if r.check(deadline); !r.expired {
		t.Error("the deadline of a killed command was extended")
	}
}

func TestWatchingACommandMakesNoGarbage(t *testing.T) {
	g := guardWithCommand(t, never)
	order := Append(nil, Message{Kind: MsgDeadline, Deadline: never - 1})
	if allocations := testing.AllocsPerRun(100, func() { g.stepAfter(order) }); allocations > 0 || g.run.deadline != never-1 {
		t.Errorf("%v allocations for each deadline, which is now %v", allocations, g.run.deadline)
	}
}

func TestGuardSleepsUntilItsDeadline(t *testing.T) {
	g := guardWithCommand(t, Now()+Instant(time.Hour))
	g.step()
	if g.pollTimer.Stop() {
		t.Error("the guard polls")
	}

	// A test cannot suspend the machine, so it checks that the timer is absolute and on the boot clock.
	info, err := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", g.bootTimer.fd))
	suite.Must(t, err)
	for _, want := range []string{"clockid: 7\n", "settime flags: 01\n", "it_value: (3"} {
		if !bytes.Contains(info, []byte(want)) {
			t.Errorf("the timer lacks %q:\n%s", want, info)
		}
	}
}

func TestGuardWithoutABootTimerPolls(t *testing.T) {
	g := guardWithCommand(t, never-1)
	g.bootTimer = bootTimer{}
	g.step()
	select {
	case <-g.pollTimer.C:
	case <-time.After(suite.Timeout):
		t.Error("the guard would sleep beyond its deadline after a suspension")
	}
}

// emptyAsNil returns nil for an empty list: the encoding does not tell them apart.
func emptyAsNil[T any](list []T) []T { return append([]T(nil), list...) }

func TestEachFieldOfAMessageArrives(t *testing.T) {
	arrives := func(m Message) bool {
		if m.Kind == MsgDeadline {
			m = Message{Kind: m.Kind, Run: m.Run, Deadline: m.Deadline, Issued: m.Issued}
		}
		m.Inherited, m.Paths, m.Processes = emptyAsNil(m.Inherited), emptyAsNil(m.Paths), emptyAsNil(m.Processes)
		m.Command.Args, m.Command.Env = emptyAsNil(m.Command.Args), emptyAsNil(m.Command.Env)
		if user := m.Command.User; user != nil {
			user.Groups = emptyAsNil(user.Groups)
		}

		// The sender dies in the middle of a third message.
		var pipe bytes.Buffer
		for _, m := range []Message{m, {}, m} {
			pipe.Write(Append(nil, m))
		}
		pipe.Truncate(pipe.Len() - 1)

		var got []Message
		var r Receiver
		read := func(b []byte) (int, error) { return pipe.Read(b[:500]) }
		for r.Receive(read, func(m Message) { got = append(got, m) }) == nil {
		}
		return reflect.DeepEqual(got, []Message{m, {}})
	}
	if err := quick.Check(arrives, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil {
		t.Error(err)
	}
}

//go:build linux

package guardproc

import (
	"bytes"
	"fmt"
	"io"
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

// guardWithCommand returns a guard whose command runs. At each step, it reads the same deadline.
func guardWithCommand(t *testing.T, deadline, next Instant) *guard {
	t.Helper()
	tree, err := startTree(Command{Path: "/bin/sh", Args: []string{"sh", "-c", "exec sleep 60"}}, commandFiles(nil), "")
	if err != nil {
		t.Fatal(err)
	}
	g := &guard{reports: io.Discard, bootTimer: newBootTimer(), pollTimer: time.NewTimer(time.Hour), tree: tree, deadline: deadline, killAt: never}
	g.pollTimer.Stop()
	t.Cleanup(func() {
		for g.killAt = now(); g.tree != nil; runtime.Gosched() {
			g.check()
		}
	})

	var order bytes.Buffer
	_ = Send(&order, Message{Kind: MsgDeadline, Deadline: next})
	reads := 0
	g.read = func(b []byte) (int, error) {
		if reads++; reads%2 == 0 {
			return -1, syscall.EAGAIN
		}
		return copy(b, order.Bytes()), nil
	}
	return g
}

// As after a freeze of the whole machine, when highlander wakes before its guard.
func TestNewDeadlineDoesNotSaveACommandWhoseOldOneHasPassed(t *testing.T) {
	g := guardWithCommand(t, now(), never)
	if g.step(); !g.expired {
		t.Error("the command lives on")
	}
}

// The test seeks the deadline that passes in the middle of a check. A command that is killed without
// having expired would count as one that has ended by itself.
func TestCommandThatIsKilledAtItsDeadlineHasExpired(t *testing.T) {
	g := guardWithCommand(t, never, never)
	g.tree.cgroup = Cgroup(t.TempDir()) // takes the first kill, and spares the command

	const step = 50 * time.Nanosecond
	var left time.Duration
	for range 100 {
		g.expired, g.killAt, g.tree.killed = false, never, false
		g.deadline = now() + Instant(left)
		g.check()
		switch {
		case g.tree.killed != g.expired:
			t.Fatalf("%v before the deadline: killed is %v, and expired is %v", left, g.tree.killed, g.expired)
		case g.expired:
			left += step
		default:
			left -= step
		}
	}
}

func TestWatchingACommandMakesNoGarbage(t *testing.T) {
	g := guardWithCommand(t, never-1, never)
	if allocations := testing.AllocsPerRun(100, g.step); allocations > 0 || g.deadline != never {
		t.Errorf("%v allocations for each deadline, which is now %v", allocations, g.deadline)
	}
}

func TestGuardSleepsUntilItsDeadline(t *testing.T) {
	g := guardWithCommand(t, never, now()+Instant(time.Hour))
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
	g := guardWithCommand(t, never, never)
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
			m = Message{Kind: m.Kind, Deadline: m.Deadline}
		}
		m.Inherited, m.Paths = emptyAsNil(m.Inherited), emptyAsNil(m.Paths)
		m.Command.Args, m.Command.Env = emptyAsNil(m.Command.Args), emptyAsNil(m.Command.Env)
		if user := m.Command.User; user != nil {
			user.Groups = emptyAsNil(user.Groups)
		}

		// The sender dies in the middle of a third message.
		var pipe bytes.Buffer
		for _, m := range []Message{m, {}, m} {
			_ = Send(&pipe, m)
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

package fleet

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	Main(nil, nil)
	suite.AllNeedCI()
	suite.Parallel(4)
	_ = os.Unsetenv("PATH") // as in the container image, which has no other programs; the name is valid
	os.Exit(m.Run())
}

func start(t *testing.T, nodes int, ids ...string) (*Fleet, context.Context) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	t.Cleanup(cancel)
	f := New(Setup{})
	t.Cleanup(f.Close)
	t.Cleanup(func() {
		if t.Failed() {
			logNodes(t, f)
		}
	})
	if err := f.Fill(ctx, nodes, ids...); err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		if _, err := f.AwaitHolder(ctx, id); err != nil {
			t.Fatal(err)
		}
	}
	return f, ctx
}

// logNodes logs what the fleet knows of each node, and what the node itself answers.
func logNodes(t *testing.T, f *Fleet) {
	t.Helper()
	t.Logf("the children ended at %v", f.Ended)
	for _, n := range f.Nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		view, err := f.Look(ctx, n.Member)
		cancel()
		t.Logf("%s has the state %q, runs %v, and answers %+v, %v", n.Name, n.State, n.Running, view, err)
	}
}

func TestAnotherNodeRunsTheChildOfOneThatIsGone(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, 3, "hello")
	for name, do := range map[string]func(*Fleet, *Node){"stop": (*Fleet).Stop, "kill": (*Fleet).Kill} {
		if o, err := f.TakeOver(ctx, do, "hello"); err != nil || o.To == o.From || o.Took <= 0 || !slices.Equal(f.Holders("hello"), []*Node{o.To}) {
			t.Errorf("%s: %+v: %v", name, o, err)
		}
	}
	if len(f.Nodes) != 1 {
		t.Errorf("%d nodes are left", len(f.Nodes))
	}
}

func TestFrozenHolderStopsItsChildWhenItWakes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process cannot be frozen here")
	}
	t.Parallel()
	f, ctx := start(t, 3, "hello")
	o, err := f.TakeOver(ctx, (*Fleet).Freeze, "hello")
	if err != nil {
		t.Fatal(err)
	}
	since := o.To.Running["hello"]
	f.Mend(o.From)
	if left, err := f.AwaitHolder(ctx, "hello"); err != nil || left != o.To || left.Running["hello"] != since {
		t.Errorf("the child has not stayed on %s: %v", o.To.Name, err)
	}
}

func TestBothSidesOfASplitRunTheChildUntilItIsHealed(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, 3, "hello")
	split, err := f.TakeOver(ctx, (*Fleet).CutOff, "hello")
	if err != nil {
		t.Fatal(err)
	}
	if len(f.Holders("hello")) != 2 || split.From.State != CutOff {
		t.Errorf("%d nodes run the child after %+v", len(f.Holders("hello")), split)
	}
	if err := f.StaysOn(ctx, "hello", split.To, 0); err == nil {
		t.Error("two nodes run the child, and StaysOn finds nothing wrong")
	}
	if _, err := f.Heal(ctx, "hello"); err != nil {
		t.Error(err)
	}
}

func TestNodeThatJoinsDuringASplitStaysOnItsSide(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, 3)
	f.CutOff(f.Nodes[0])
	if err := f.Fill(ctx, 4); err != nil {
		t.Fatal(err)
	}
	if err := f.settle(ctx); err != nil {
		t.Error(err)
	}
}

func TestNodeThatEndsByItselfIsAnError(t *testing.T) {
	t.Parallel()
	f, ctx := start(t, 1)
	if err := f.Nodes[0].cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := f.During(ctx, time.Minute); err == nil || !strings.Contains(err.Error(), "node-1 ended by itself") {
		t.Errorf("the error is %v", err)
	}
}

// Signals that reach all processes of a terminal are for the parent. A node whose
// parent is gone stops its child first.
func TestNodeEndsWithItsInputAndNotAtASignal(t *testing.T) {
	t.Parallel()
	node := exec.CommandContext(t.Context(), os.Args[0], nodeMode)
	in, err := node.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	orders, events := json.NewEncoder(in), bufio.NewScanner(out)
	_ = orders.Encode(Setup{Name: "node", Label: t.Name()})
	_ = orders.Encode(order{Op: opCompete, IDs: []string{"hello"}})
	heard := func(words ...string) bool {
		for events.Scan() {
			all := true
			for _, word := range words {
				all = all && strings.Contains(events.Text(), word)
			}
			if all {
				return true
			}
		}
		return false
	}
	if !heard(Started) {
		t.Fatal("the child has not started")
	}
	_ = node.Process.Signal(os.Interrupt)
	_ = node.Process.Signal(syscall.SIGTERM)
	_ = in.Close()
	if !heard(Stopped) {
		t.Error("the child has not stopped")
	}
	if err := node.Wait(); err != nil {
		t.Errorf("the node ended with %v", err)
	}
}

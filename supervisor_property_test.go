package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"highlander"
	"highlander/internal/base/async"
)

// TestSupervisorFollowsTheModel ends the workers of a random tree at random times, and adds and
// removes children. It compares every start and stop, and the result of Serve, with a sequential model.
func TestSupervisorFollowsTheModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		root := drawSupervisor(rt, nil, 0)
		exits := rapid.SliceOfN(anyExit, 5, 30).Draw(rt, "exits")
		edits := rapid.MapOf(rapid.IntRange(0, len(exits)-1), anyEdit).Draw(rt, "edits")
		synctest.Test(t, func(*testing.T) {
			if problem := playTree(root, exits, edits); problem != "" {
				rt.Errorf("%s", problem)
			}
		})
	})
}

// exit ends one of the workers that run.
type exit struct {
	after  time.Duration
	worker int
	err    error
	panics bool
}

var anyExit = rapid.Custom(func(t *rapid.T) exit {
	return exit{
		after:  rapid.SampledFrom([]time.Duration{10, 10, 30, 0, 1, 5, 59, 60}).Draw(t, "seconds") * time.Second,
		worker: rapid.IntRange(0, 11).Draw(t, "worker"),
		err:    rapid.SampledFrom([]error{errBoom, errBoom, nil}).Draw(t, "error"),
		panics: rapid.Bool().Draw(t, "panics"),
	}
})

// edit changes the children of one of the OneForOne supervisors, whether that runs or not.
type edit struct {
	supervisor int
	adds       bool
	restart    highlander.Restart // of the worker that is added
	child      int                // that is removed
}

var anyEdit = rapid.Custom(func(t *rapid.T) edit {
	return edit{
		supervisor: rapid.IntRange(0, 5).Draw(t, "supervisor"),
		adds:       rapid.Bool().Draw(t, "adds"),
		restart:    highlander.Restart(rapid.IntRange(0, 2).Draw(t, "restart")),
		child:      rapid.IntRange(0, 5).Draw(t, "child"),
	}
})

// modelNode is a worker or, if children is not nil, a supervisor.
type modelNode struct {
	name, path  string
	parent      *modelNode
	children    []*modelNode
	restart     highlander.Restart
	strategy    highlander.Strategy
	maxRestarts int

	edited       bool
	running      bool
	removed      bool // from its supervisor, as OTP does with a temporary child
	failed       bool // at the time of its removal
	restarts     []time.Time
	inRow        int
	healthySince time.Time
}

func drawSupervisor(t *rapid.T, parent *modelNode, depth int) *modelNode {
	n := &modelNode{
		parent:      parent,
		restart:     rapid.SampledFrom([]highlander.Restart{highlander.Permanent, highlander.Transient, highlander.Temporary}).Draw(t, "restart"),
		strategy:    rapid.SampledFrom([]highlander.Strategy{highlander.OneForOne, highlander.OneForAll, highlander.RestForOne}).Draw(t, "strategy"),
		maxRestarts: rapid.SampledFrom([]int{0, 0, 2, 1, 5, -1}).Draw(t, "max restarts"),
	}
	if parent != nil {
		n.name = fmt.Sprint(len(parent.children))
		n.path = strings.TrimPrefix(parent.path+"/"+n.name, "/")
	}
	if depth == 0 || depth < 3 && rapid.IntRange(0, 2).Draw(t, "kind") == 2 {
		for range rapid.IntRange(1, 4).Draw(t, "children") {
			n.children = append(n.children, drawSupervisor(t, n, depth+1))
		}
	}
	return n
}

func (n *modelNode) limit() int {
	switch {
	case n == nil:
		return highlander.DefaultMaxRestarts
	case n.maxRestarts == 0:
		return n.parent.limit()
	}
	return max(0, n.maxRestarts)
}

func (n *modelNode) runningWorkers() (workers []*modelNode) {
	if n.running && n.children == nil {
		return []*modelNode{n}
	}
	for _, child := range n.children {
		workers = append(workers, child.runningWorkers()...)
	}
	return workers
}

func (n *modelNode) editableSupervisors() (all []*modelNode) {
	if n.children != nil && n.strategy == highlander.OneForOne {
		all = append(all, n)
	}
	for _, child := range n.children {
		all = append(all, child.editableSupervisors()...)
	}
	return all
}

// treeModel has the rules of OTP's supervisor, with the differences of docs/reference/supervisors.md.
type treeModel struct {
	trace   *timeline
	result  string // of the root: "", "done", "done after a failure" or "escalated"
	culprit string
}

func (m *treeModel) start(n *modelNode) {
	if n.parent != nil {
		m.trace.add("%s: starting a supervised child", n.path)
	}
	n.running, n.restarts, n.healthySince = true, nil, time.Now()
	for _, child := range n.children {
		child.removed, child.failed, child.inRow = false, false, 0
		m.start(child)
	}
}

func (m *treeModel) stop(n *modelNode) {
	if !n.running {
		return
	}
	if n.children == nil {
		m.trace.add("%s: stopped", n.path)
	}
	m.end(n)
}

// end stops what runs below n, and notes that n has returned.
func (m *treeModel) end(n *modelNode) {
	for _, child := range slices.Backward(n.children) {
		m.stop(child)
	}
	n.running, n.removed = false, n.restart == highlander.Temporary
	if time.Since(n.healthySince) >= time.Minute {
		n.inRow = 0
	}
}

func (m *treeModel) exit(n *modelNode, failed bool) {
	m.end(n)
	if n.removed || n.restart == highlander.Transient && !failed {
		n.failed, n.inRow = failed, 0
		m.checkDone(n.parent)
		return
	}

	sup := n.parent
	sup.restarts = append(sup.restarts, time.Now())
	recent := slices.DeleteFunc(slices.Clone(sup.restarts), func(t time.Time) bool { return time.Since(t) > highlander.DefaultWindow })
	if n.inRow++; !failed {
		n.inRow = 0
	}
	if len(recent) > sup.limit() || n.inRow > sup.limit() {
		m.culprit = n.path
		m.escalate(sup)
		return
	}

	i := slices.Index(sup.children, n)
	group := map[highlander.Strategy][]*modelNode{
		highlander.OneForOne:  {n},
		highlander.OneForAll:  sup.children,
		highlander.RestForOne: sup.children[i:],
	}[sup.strategy]
	for _, child := range slices.Backward(group) {
		m.stop(child)
	}
	for _, child := range group {
		if !child.removed {
			m.start(child)
		}
	}
}

func (m *treeModel) escalate(sup *modelNode) {
	m.end(sup)
	switch {
	case sup.parent == nil:
		m.result = "escalated"
	case sup.removed:
		sup.failed = true
		m.checkDone(sup.parent)
	default:
		m.escalate(sup.parent)
	}
}

func (m *treeModel) checkDone(sup *modelNode) {
	if sup.edited || slices.ContainsFunc(sup.children, func(n *modelNode) bool { return n.running }) {
		return
	}

	m.end(sup)
	sup.failed = slices.ContainsFunc(sup.children, func(n *modelNode) bool { return n.failed })
	sup.removed = sup.removed || sup.failed
	switch {
	case sup.parent != nil:
		m.checkDone(sup.parent)
	case sup.failed:
		m.result = "done after a failure"
	default:
		m.result = "done"
	}
}

// realTree is the tree under test. Its workers end when they are sent an exit.
type realTree struct {
	trace       *timeline
	exits       map[*modelNode]chan exit
	supervisors map[*modelNode]*highlander.Supervisor
}

func (r *realTree) build(n *modelNode) highlander.Service {
	if n.children != nil {
		var children []highlander.Service
		for _, child := range n.children {
			children = append(children, highlander.Child{Name: child.name, Service: r.build(child), Restart: child.restart})
		}
		sup := highlander.Supervise(n.strategy, children...)
		sup.MaxRestarts = n.maxRestarts
		r.supervisors[n] = sup
		return sup
	}

	exits := make(chan exit)
	r.exits[n] = exits
	var running sync.Mutex
	return highlander.ServiceFunc(func(ctx context.Context) error {
		if !running.TryLock() {
			r.trace.add("%s: runs twice", n.path)
			return nil
		}
		defer running.Unlock()

		select {
		case <-ctx.Done():
			r.trace.add("%s: stopped", n.path)
			return ctx.Err()
		case e := <-exits:
			if e.panics && e.err != nil {
				panic(e.err)
			}
			return e.err
		}
	})
}

// apply makes an edit in both trees. A worker that it adds gets the name.
func (e edit) apply(root *modelNode, name string, model *treeModel, actual *realTree) error {
	candidates := root.editableSupervisors()
	if len(candidates) == 0 {
		return nil
	}
	sup := candidates[e.supervisor%len(candidates)]
	sup.edited = true

	if e.adds || len(sup.children) == 0 {
		n := &modelNode{name: name, path: strings.TrimPrefix(sup.path+"/"+name, "/"), parent: sup, restart: e.restart}
		if sup.children = append(sup.children, n); sup.running {
			model.start(n)
		}
		return actual.supervisors[sup].Add(highlander.Child{Name: name, Service: actual.build(n), Restart: n.restart})
	}

	i := e.child % len(sup.children)
	n := sup.children[i]
	model.stop(n)
	sup.children = slices.Delete(sup.children, i, i+1)
	return actual.supervisors[sup].Remove(context.Background(), n.name)
}

// playTree returns how the tree differs from the model, or "". edits has the index of the next exit as its key.
func playTree(root *modelNode, exits []exit, edits map[int]edit) (problem string) {
	model, actual := &treeModel{trace: newTimeline()}, &realTree{trace: newTimeline(), exits: map[*modelNode]chan exit{}}
	actual.supervisors = map[*modelNode]*highlander.Supervisor{}
	sup := actual.build(root).(*highlander.Supervisor)
	sup.Logger = async.AtOnce(logTo(actual.trace, slog.LevelDebug))
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- sup.Serve(ctx) }()

	model.start(root)
	for i, e := range exits {
		synctest.Wait()
		if edit, ok := edits[i]; ok {
			if err := edit.apply(root, fmt.Sprint("added", i), model, actual); err != nil {
				actual.trace.add("%v", err)
			}
		}
		workers := root.runningWorkers()
		if len(workers) == 0 {
			continue
		}
		synctest.Sleep(e.after)
		worker := workers[e.worker%len(workers)]
		select {
		case actual.exits[worker] <- e:
		default:
			actual.trace.add("%s: does not run", worker.path)
		}
		model.exit(worker, e.err != nil)
	}

	synctest.Wait()
	returned := len(served) > 0
	cancel()
	model.stop(root)
	err := <-served

	isReport := func(line string) bool { return strings.Contains(line, "supervised child failed") }
	got := strings.Join(slices.DeleteFunc(actual.trace.lines, isReport), "\n")
	blamesCulprit := errors.Is(err, highlander.ErrTooManyRestarts) && strings.Contains(err.Error(), `"`+model.culprit+`"`)
	switch {
	case got != model.trace.text():
		return fmt.Sprintf("this happened:\n%s\n\nthe model has:\n%s", got, model.trace.text())
	case returned != (model.result != ""),
		(err == nil) != (model.result == "" || model.result == "done"),
		model.result == "escalated" && !blamesCulprit:
		return fmt.Sprintf("Serve returned %v (by itself: %v); the model has %q, and %q to blame:\n%s", err, returned, model.result, model.culprit, got)
	}
	return ""
}

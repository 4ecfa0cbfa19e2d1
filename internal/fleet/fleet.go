// Package fleet runs the nodes of a cluster as processes of this very binary, for a
// demo or a benchmark that kills them. The parent starts them, gives them orders and
// hears of them; it holds no lease itself.
package fleet

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/gossip"
)

// Fleet is the nodes that a parent has started. One goroutine at a time uses it.
type Fleet struct {
	Nodes []*Node              // that were not stopped or killed
	Ended map[string]time.Time // by id: when its child last stopped, or its node was killed, frozen or cut off

	setup   Setup
	ctx     context.Context // its end kills the nodes
	kill    context.CancelFunc
	events  chan func() error // what has happened on the nodes, for the goroutine that uses the fleet
	reading sync.WaitGroup
	named   int
}

// Node is a process, and what is known of it.
type Node struct {
	Name    string               // node-1
	State   string               // Frozen, CutOff or empty
	Member  highlander.Member    // of an embedded cluster
	Running map[string]time.Time // by id: since when its child runs

	ready  bool
	cmd    *exec.Cmd
	input  io.Closer
	orders *json.Encoder
}

// New returns a fleet without nodes. Each node gets the setup, with a name of its own
// and, in an embedded cluster, with what it takes to find the others.
func New(s Setup) *Fleet {
	f := &Fleet{Ended: map[string]time.Time{}, setup: s, events: make(chan func() error, 1024)}
	f.setup.Label = "fleet-" + rand.Text()
	f.ctx, f.kill = context.WithCancel(context.Background())
	return f
}

// Fill starts nodes until there are count, and has the new ones compete for ids. It waits until
// all nodes see each other, unless one is frozen or cut off.
func (f *Fleet) Fill(ctx context.Context, count int, ids ...string) error {
	var fresh []*Node
	for len(f.Nodes) < count {
		n, err := f.start(ctx)
		if err != nil {
			return err
		}
		fresh = append(fresh, n)
	}
	f.Compete(fresh, ids...)
	if len(f.side("")) < len(f.Nodes) {
		f.cut() // the fresh nodes, too
		return nil
	}
	return f.settle(ctx)
}

// start starts a node and waits until it is ready.
func (f *Fleet) start(ctx context.Context) (*Node, error) {
	command := f.setup.Command
	if command == nil {
		exe, err := os.Executable()
		if err != nil {
			return nil, err
		}
		command = []string{exe, nodeMode}
	}
	f.named++
	n := &Node{Name: fmt.Sprintf("node-%d", f.named), Running: map[string]time.Time{}, cmd: exec.CommandContext(f.ctx, command[0], command[1:]...)}
	n.cmd.Stderr = os.Stderr
	if f.setup.Command == nil {
		n.useOwnProcessGroup()
	}
	in, err := n.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := n.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", n.Name, err)
	}
	n.input, n.orders = in, json.NewEncoder(in)
	s := f.setup
	s.Name = n.Name
	for _, o := range f.side("") {
		s.Join = append(s.Join, o.Member.Addr)
	}
	f.Nodes = append(f.Nodes, n)
	f.reading.Go(func() { f.read(n, out) })
	_ = n.orders.Encode(s) // fails only if the process has ended, which read notices
	return n, f.Until(ctx, n.Name+" to be ready", func() bool { return n.ready })
}

// read passes the events of a node on until its process has ended.
func (f *Fleet) read(n *Node, out io.Reader) {
	for events := json.NewDecoder(out); ; {
		var e Event
		if events.Decode(&e) != nil {
			break
		}
		if e.At.IsZero() {
			e.At = time.Now()
		}
		f.events <- func() error {
			f.take(n, e)
			return nil
		}
	}
	_ = n.cmd.Wait() // the ProcessState says it
	f.events <- func() error {
		if !slices.Contains(f.Nodes, n) {
			return nil
		}
		f.Nodes = f.Others(n)
		return fmt.Errorf("%s ended by itself: %v", n.Name, n.cmd.ProcessState)
	}
}

// Until takes events until cond holds. It fails when ctx ends, or when a node fails.
func (f *Fleet) Until(ctx context.Context, what string, cond func() bool) error {
	for !cond() {
		select {
		case happened := <-f.events:
			if err := happened(); err != nil {
				return fmt.Errorf("waiting for %s: %w", what, err)
			}
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, context.Cause(ctx))
		}
	}
	return nil
}

// During takes events for a time.
func (f *Fleet) During(ctx context.Context, d time.Duration) error {
	within, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	err := f.Until(within, "time to pass", func() bool { return false })
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil
	}
	return err
}

func (f *Fleet) take(n *Node, e Event) {
	switch e.Kind {
	case Ready:
		n.Member, n.ready = e.Member, true
	case Started:
		n.Running[e.ID] = e.At
	case Stopped:
		delete(n.Running, e.ID)
		f.Ended[e.ID] = e.At
	}
}

// Look returns what the nodes of an embedded cluster say that n can reach. It may be called
// while another goroutine uses the fleet.
func (f *Fleet) Look(ctx context.Context, n highlander.Member) (gossip.View, error) {
	return gossip.Look(ctx, f.configFor(n))
}

// Inspect is like Look, but returns a report.
func (f *Fleet) Inspect(ctx context.Context, n highlander.Member) (highlander.Report, error) {
	return gossip.Inspect(ctx, f.configFor(n))
}

// Send passes a message to the holder of an id that n can reach. It may be called like Look.
func (f *Fleet) Send(ctx context.Context, n highlander.Member, id, message string) error {
	return gossip.Send(ctx, f.configFor(n), id, message)
}

func (f *Fleet) configFor(n highlander.Member) gossip.Config {
	return gossip.Config{Label: f.setup.Label, Join: []string{n.Addr}, Logger: quiet}
}

// settle waits until the nodes of an embedded cluster see all others that they can reach, and
// have given up the rest. It asks each node, because the answer comes from the coordinator: only a
// node that has heard from its coordinator counts for its side when a netsplit heals.
func (f *Fleet) settle(ctx context.Context) error {
	for _, side := range [][]*Node{f.side(""), f.side(CutOff)} {
		for _, n := range side {
			if err := f.awaitMembers(ctx, n, len(side)); err != nil {
				return fmt.Errorf("the nodes do not see each other: %w", err)
			}
		}
	}
	return nil
}

// awaitMembers waits until n reports count members, if it is a node of an embedded cluster.
func (f *Fleet) awaitMembers(ctx context.Context, n *Node, count int) error {
	for n.Member.Addr != "" {
		if seen, err := f.Look(ctx, n.Member); err == nil && len(seen.Members) == count {
			break
		}
		if err := f.During(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// side returns the nodes that are in a state.
func (f *Fleet) side(state string) []*Node {
	return slices.DeleteFunc(slices.Clone(f.Nodes), func(n *Node) bool { return n.State != state })
}

// Others returns the nodes but n.
func (f *Fleet) Others(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(f.Nodes), func(o *Node) bool { return o == n })
}

// Holders returns the nodes that run the child of id.
func (f *Fleet) Holders(id string) []*Node {
	return slices.DeleteFunc(slices.Clone(f.Nodes), func(n *Node) bool { return n.Running[id].IsZero() })
}

// running returns how many children run on nodes.
func running(nodes []*Node) (sum int) {
	for _, n := range nodes {
		sum += len(n.Running)
	}
	return sum
}

// lastStart returns the node that has started a child last, and when that was.
func lastStart(nodes []*Node) (last *Node, at time.Time) {
	for _, n := range nodes {
		for _, since := range n.Running {
			if since.After(at) {
				last, at = n, since
			}
		}
	}
	return last, at
}

// Run has a node compete for ids that nobody has, and returns how long it took to start all
// children.
func (f *Fleet) Run(ctx context.Context, n *Node, ids ...string) (time.Duration, error) {
	begin := time.Now()
	f.Compete([]*Node{n}, ids...)
	err := f.Until(ctx, "all children to run", func() bool { return running(f.Nodes) == len(ids) })
	_, end := lastStart(f.Nodes)
	return end.Sub(begin), err
}

// AwaitHolder waits until exactly one node runs the child of id.
func (f *Fleet) AwaitHolder(ctx context.Context, id string) (*Node, error) {
	if err := f.Until(ctx, "exactly one node to run the child", func() bool { return len(f.Holders(id)) == 1 }); err != nil {
		return nil, err
	}
	return f.Holders(id)[0], nil
}

// StaysOn takes events for d. It fails unless n, and no other node, has run the child of id all
// the while.
func (f *Fleet) StaysOn(ctx context.Context, id string, n *Node, d time.Duration) error {
	since := n.Running[id]
	if err := f.During(ctx, d); err != nil {
		return err
	}
	if now := f.Holders(id); len(now) != 1 || now[0] != n || n.Running[id] != since {
		return fmt.Errorf("%d nodes run the child, not %s alone", len(now), n.Name)
	}
	return nil
}

// Compete has nodes compete for ids.
func (f *Fleet) Compete(nodes []*Node, ids ...string) {
	f.order(order{Op: opCompete, IDs: ids}, nodes...)
}

// CollectGarbage has a node free the memory that it does not need, and returns its process.
func (f *Fleet) CollectGarbage(n *Node) (pid int) {
	f.order(order{Op: opCollect}, n)
	return n.cmd.Process.Pid
}

func (f *Fleet) order(o order, nodes ...*Node) {
	for _, n := range nodes {
		_ = n.orders.Encode(o) // it fails if the process has ended, which is an event
	}
}

// Close kills all nodes.
func (f *Fleet) Close() {
	f.kill()
	go func() {
		f.reading.Wait()
		close(f.events)
	}()
	for range f.events {
	}
}

// Format returns a duration for people.
func Format(d time.Duration) string {
	if d >= time.Second {
		return fmt.Sprintf("%.2f s", d.Seconds())
	}
	return fmt.Sprintf("%.2f ms", d.Seconds()*1000)
}

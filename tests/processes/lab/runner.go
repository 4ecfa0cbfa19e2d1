//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// steadyFor is how long exactly one child must run for a calm to end.
	steadyFor = 1200 * time.Millisecond
	// restWithin is how long the lab waits for that, beyond two TTLs. Check has the real limit.
	restWithin = 2 * time.Minute
	// burstWithin ends a burst that waits for ever, as for a server that has died without a fault.
	burstWithin = 5 * time.Minute
)

// Outcome is what became of a plan.
type Outcome struct {
	Faults []Fault
	Calms  []Span
}

// runner carries out a plan.
type runner struct {
	lab  *Lab
	logf func(format string, args ...any)

	mu       sync.Mutex
	busy     map[*Node]bool                // reserved by a fault
	broken   map[int]func(a, b *Node) Link // links, by number of the fault
	faults   []Fault
	children *rand.Rand
}

func (l *Lab) newRunner(seed uint64, logf func(format string, args ...any)) *runner {
	return &runner{lab: l, logf: logf, busy: map[*Node]bool{}, broken: map[int]func(a, b *Node) Link{}, children: rand.New(rand.NewPCG(seed, 2))}
}

// Run starts highlander on all nodes and carries out a plan. The log has one
// line for each fault. The error is about the lab, a cluster that does not
// come to rest, or a crowd in which no node rests before and after the faults;
// what else is wrong is for Check to say.
func (l *Lab) Run(ctx context.Context, p Plan, logf func(format string, args ...any)) (out Outcome, err error) {
	r := l.newRunner(p.Seed, logf)
	if err := l.startServer(ctx); err != nil {
		return out, err
	}
	if err := l.startIdleNodes(); err != nil {
		return out, err
	}
	begin := now()
	for _, n := range l.Nodes {
		if err := r.start(ctx, n); err != nil {
			return out, err
		}
	}
	if err := l.awaitResting(ctx); err != nil {
		return out, err
	}
	for _, burst := range append([]Burst{nil}, p.Bursts...) {
		err := r.burst(ctx, burst)
		out.Faults = r.faults
		if err != nil {
			return out, err
		}
		calm := Span{From: begin}
		for _, f := range r.faults {
			calm.From = max(calm.From, f.Until)
		}
		calm.Until, err = r.rest(ctx)
		out.Calms = append(out.Calms, calm)
		if err != nil {
			return out, err
		}
	}
	return out, l.awaitResting(ctx)
}

func (r *runner) start(ctx context.Context, n *Node) error {
	if n.isServer() {
		if err := n.startServer(); err != nil {
			return err
		}
		return n.awaitServer(ctx)
	}
	r.mu.Lock()
	how := drawChild(r.children, r.lab.cfg.Shutdown)
	r.mu.Unlock()
	return n.Start(how)
}

// rest waits until exactly one child has run for steadyFor, and returns when that was. It goes by the
// child's own lines: after a stall, this process has not yet read what happened meanwhile.
func (r *runner) rest(ctx context.Context) (until time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, restWithin+2*r.lab.cfg.TTL)
	defer cancel()

	var pid int
	err = r.lab.Await(ctx, "one steady child", func(running []Line) bool {
		if len(running) != 1 {
			pid = 0
			return false
		}
		if running[0].PID != pid {
			pid, until = running[0].PID, now()+steadyFor
		}
		return r.lab.LastSign(pid) > until
	})
	if err != nil {
		return now(), err
	}
	return until, nil
}

// burst carries out faults, each in a goroutine of its own.
func (r *runner) burst(ctx context.Context, faults Burst) error {
	ctx, cancel := context.WithTimeout(ctx, burstWithin)
	defer cancel()

	var wg sync.WaitGroup
	errs := make([]error, len(faults))
	for i, planned := range faults {
		wg.Go(func() {
			if errs[i] = pause(ctx, planned.At); errs[i] == nil {
				errs[i] = r.fault(ctx, planned)
			}
			if errs[i] != nil {
				errs[i] = fmt.Errorf("fault %v: %w", planned, errs[i])
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ongoing is a fault that is carried out.
type ongoing struct {
	Planned
	r      *runner
	random *rand.Rand
	nodes  []*Node // reserved
	fault  Fault
}

func (r *runner) fault(ctx context.Context, p Planned) error {
	f := &ongoing{Planned: p, r: r, random: rand.New(rand.NewPCG(p.Seed, 3))}
	defer f.free()
	f.fault = Fault{Number: p.Number, Kind: p.Kind}
	err := scripts[p.Kind](ctx, f)
	f.fault.Until = now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = append(r.faults, f.fault)
	r.logf("%s fault %d, until %s: %s: %s", strings.TrimSpace(r.lab.stamp(f.fault.From)), p.Number, strings.TrimSpace(r.lab.stamp(f.fault.Until)), p.Kind, f.fault.What)
	return err
}

// begin notes what is about to be broken.
func (f *ongoing) begin(nodes []*Node, format string, args ...any) {
	f.fault.From, f.fault.What, f.fault.Nodes = now(), fmt.Sprintf(format, args...), nil
	for _, n := range nodes {
		f.fault.Nodes = append(f.fault.Nodes, n.Name)
	}
}

// reserve reserves nodes, so that no other fault touches their processes. It waits
// until choose finds some.
func (f *ongoing) reserve(ctx context.Context, choose func(free []*Node) []*Node) error {
	for {
		if f.tryReserve(choose) {
			return nil
		}
		if err := pause(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("no node is free: %w", err)
		}
	}
}

func (f *ongoing) tryReserve(choose func(free []*Node) []*Node) bool {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	nodes := f.r.lab.Nodes
	if f.Kind.hitsServer() {
		nodes = f.r.lab.Servers
	}
	free := slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return f.r.busy[n] || !n.Up() })
	f.nodes = choose(free)
	for _, n := range f.nodes {
		f.r.busy[n] = true
	}
	return len(f.nodes) > 0
}

func (f *ongoing) free() {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	for _, n := range f.nodes {
		delete(f.r.busy, n)
	}
	f.nodes = nil
}

// one chooses the node that runs the child in two of three cases.
func (f *ongoing) one(free []*Node) []*Node {
	if len(free) == 0 {
		return nil
	}
	if running := f.r.lab.Running(); len(running) > 0 && f.random.IntN(3) < 2 {
		if holder := f.r.lab.Node(running[len(running)-1]); slices.Contains(free, holder) {
			return []*Node{holder}
		}
	}
	return []*Node{free[f.random.IntN(len(free))]}
}

// oneHost chooses all nodes on the host of the node that one chooses, if they are free.
func (f *ongoing) oneHost(free []*Node) []*Node {
	nodes := f.r.lab.nodesOn(f.one(free)...)
	if slices.ContainsFunc(nodes, func(n *Node) bool { return !slices.Contains(free, n) }) {
		return nil
	}
	return nodes
}

// all chooses all free nodes, if they are the majority. Of a server it chooses any number.
func (f *ongoing) all(free []*Node) []*Node {
	if f.Kind.hitsServer() {
		return f.shuffled(free)[:min(len(free), 1+f.random.IntN(len(f.r.lab.Servers)))]
	}
	if 2*len(free) <= len(f.r.lab.Nodes) {
		return nil
	}
	return free
}

// role says for the log what a node did at that time.
func (f *ongoing) role(n *Node) string {
	if slices.ContainsFunc(f.r.lab.Running(), func(l Line) bool { return l.Name() == n.Name }) {
		return n.Name + ", which runs the child"
	}
	return n.Name
}

// Plan is what is to happen, drawn from a seed.
type Plan struct {
	Seed   uint64
	Bursts []Burst
}

// Burst is a number of faults that may overlap. After it comes a calm.
type Burst []Planned

// Planned is a fault to come. Whom it hits is drawn when it comes, by Seed,
// since that depends on who runs the child.
type Planned struct {
	Number  int
	Kind    Kind
	At, For time.Duration // from the begin of the burst; how long it lasts
	Seed    uint64
}

// NewPlan draws so many faults. Each kind comes about equally often.
func NewPlan(seed uint64, faults int, kinds []Kind) Plan {
	random := rand.New(rand.NewPCG(seed, 1))
	p := Plan{Seed: seed}
	var deck []Kind
	for number := 1; number <= faults; {
		var burst Burst
		for size := burstSize(random); len(burst) < size && number <= faults; number++ {
			if len(deck) == 0 {
				deck = slices.Clone(kinds)
				random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
			}
			kind := deck[0]
			if kind == SplitUntilWon && len(burst) > 0 {
				break // it is for itself
			}
			deck = deck[1:]
			f := Planned{Number: number, Kind: kind, For: lasts(kind, random), Seed: random.Uint64()}
			if len(burst) > 0 {
				f.At = between(random, 0, 2*time.Second)
			}
			burst = append(burst, f)
			if kind == SplitUntilWon {
				number++
				break
			}
		}
		if len(burst) == 1 && burst[0].Kind.isOverload() {
			burst[0].At = meetWithin // Check judges it only if the nodes have recovered from the last burst
		}
		p.Bursts = append(p.Bursts, burst)
	}
	return p
}

func burstSize(random *rand.Rand) int { return []int{1, 1, 2, 2, 3, 4}[random.IntN(6)] }

// lasts draws how long a fault lasts; of a kill, how long until highlander is
// started again.
func lasts(kind Kind, random *rand.Rand) time.Duration {
	switch kind {
	case Restart:
		return 0 // the guard may still be ending the child
	case KillGuard:
		return time.Second // until the next fault may come over this node
	case KillHighlander, KillAll, Terminate, TerminateAll, KillServer, RestartServer:
		return between(random, 0, 3*time.Second)
	case Flap, Reject:
		return between(random, 2*time.Second, 12*time.Second)
	case Rolling:
		return between(random, 300*time.Millisecond, time.Second) // at each node
	}
	return between(random, 200*time.Millisecond, 6*time.Second)
}

func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(random.Int64N(int64(most-least)))
}

func (p Planned) String() string { return fmt.Sprintf("#%d %s", p.Number, p.Kind) }

//go:build linux

package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// script carries out a fault. It calls begin right before it breaks anything.
type script func(ctx context.Context, f *ongoing) error

var scripts = map[Kind]script{
	KillHighlander: kill(Highlander),
	KillGuard:      killHelper(Guard),
	Restart:        kill(Highlander),
	Terminate:      terminate,
	FreezeOne:      freeze(Highlander),
	Throttle:       starve((*Node).Throttle),
	Exhaust:        starve((*Node).Exhaust),
	Split:          split,
	SplitUntilWon:  splitUntilWon,
	Partial:        partial,
	OneWay:         oneWay,
	Loss:           loss,
	Delay:          delay,
	Flap:           flap,
	Reject:         reject,
	Rolling:        rolling,
	KillAll:        killAll(Highlander),
	TerminateAll:   terminateAll,
	FreezeAll:      freezeAll(Highlander),
	PowerOff:       powerOff,
	KillServer:     killAll(Server),
	RestartServer:  terminateAll,
	FreezeServer:   freezeAll(Server),
	SwitchOver:     switchOver,
	SlowServer:     slowServer,
	FullServer:     fullServer,
}

// hit does something to a node. That fails while a part of the node is missing, as when
// it is starting, or was killed on a node that waits: after a while hit chooses another
// node.
func (f *ongoing) hit(ctx context.Context, what func(n *Node) string, do func(n *Node) error) (*Node, error) {
	for {
		if err := f.reserve(ctx, f.one); err != nil {
			return nil, err
		}
		n := f.nodes[0]
		for range 50 {
			f.begin(f.nodes, "%s", what(n))
			if do(n) == nil {
				return n, nil
			}
			if err := pause(ctx, 20*time.Millisecond); err != nil {
				return nil, err
			}
		}
		f.free()
	}
}

func kill(parts ...Part) script {
	return func(ctx context.Context, f *ongoing) error {
		what := func(n *Node) string { return fmt.Sprintf("%s; started again after %v", f.role(n), f.For) }
		n, err := f.hit(ctx, what, func(n *Node) error { return n.Kill(parts...) })
		if err != nil {
			return err
		}
		return f.startAgain(ctx, n)
	}
}

// startAgain starts what ran on a node again when it has ended, after a while.
func (f *ongoing) startAgain(ctx context.Context, n *Node) error {
	if err := n.awaitEnd(ctx); err != nil {
		return err
	}
	if err := pause(ctx, f.For); err != nil {
		return err
	}
	return f.r.start(ctx, n)
}

// replacesGuardAfter is how long highlander must have run to replace a guard that was
// killed. While it starts, it exits with an error instead, for a service manager to
// start it again.
const replacesGuardAfter = time.Second

// killHelper kills a part that highlander replaces when it next runs a command.
func killHelper(part Part) script {
	return func(ctx context.Context, f *ongoing) error {
		_, err := f.hit(ctx, f.role, func(n *Node) error {
			if age := n.age(); age < replacesGuardAfter {
				return fmt.Errorf("highlander is only %v old", age)
			}
			return n.Kill(part)
		})
		if err != nil {
			return err
		}
		return pause(ctx, f.For)
	}
}

func terminate(ctx context.Context, f *ongoing) error {
	if err := f.reserve(ctx, f.one); err != nil {
		return err
	}
	f.begin(f.nodes, "%s; started again after %v", f.role(f.nodes[0]), f.For)
	if err := f.nodes[0].Terminate(); err != nil {
		return err
	}
	return f.startAgain(ctx, f.nodes[0])
}

// freeze stops parts of a node. In some cases what is frozen is killed.
func freeze(parts ...Part) script {
	return func(ctx context.Context, f *ongoing) error {
		thenKilled, how := f.random.IntN(5) == 0, "woken"
		if thenKilled {
			how = "killed"
		}
		var thaw func() error
		what := func(n *Node) string { return fmt.Sprintf("%s; %s after %v", f.role(n), how, f.For) }
		n, err := f.hit(ctx, what, func(n *Node) (err error) { thaw, err = n.Freeze(parts...); return err })
		if err != nil {
			return err
		}
		err = pause(ctx, f.For)
		if thenKilled && err == nil {
			if err := n.Kill(Highlander); err != nil {
				return err
			}
			if err := f.startAgain(ctx, n); err != nil {
				return err
			}
		}
		return errors.Join(err, thaw())
	}
}

func freezeAll(part Part) script {
	return func(ctx context.Context, f *ongoing) error {
		if err := f.reserve(ctx, f.all); err != nil {
			return err
		}
		f.begin(f.nodes, "%s, for %v", names(f.nodes), f.For)
		return f.freezeFor(ctx, part, f.For)
	}
}

// freezeFor stops a part of each reserved node for a while.
func (f *ongoing) freezeFor(ctx context.Context, part Part, d time.Duration) error {
	var errs []error
	var thaws []func() error
	for _, n := range f.nodes {
		thaw, err := n.Freeze(part)
		if errs = append(errs, err); err == nil {
			thaws = append(thaws, thaw)
		}
	}
	errs = append(errs, pause(ctx, d))
	for _, thaw := range thaws {
		errs = append(errs, thaw())
	}
	return errors.Join(errs...)
}

func killAll(part Part) script {
	return func(ctx context.Context, f *ongoing) error {
		return f.allAtOnce(ctx, func(n *Node) error { return n.Kill(part) })
	}
}

func terminateAll(ctx context.Context, f *ongoing) error {
	return f.allAtOnce(ctx, (*Node).Terminate)
}

// allAtOnce ends highlander or the server on all nodes; each is started again
// after a while of its own.
func (f *ongoing) allAtOnce(ctx context.Context, end func(*Node) error) error {
	if err := f.reserve(ctx, f.all); err != nil {
		return err
	}
	f.begin(f.nodes, "%s; started again within %v", names(f.nodes), f.For)
	return f.restartAll(ctx, end)
}

// restartAll ends the reserved nodes, and starts each again at a random time within the fault's length.
func (f *ongoing) restartAll(ctx context.Context, end func(*Node) error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(f.nodes))
	for i, n := range f.nodes {
		one := *f
		one.For = between(f.random, 0, f.For+1)
		errs[i] = end(n)
		wg.Go(func() { errs[i] = errors.Join(errs[i], one.startAgain(ctx, n)) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// powerOff kills all nodes of a host, whose ports then stay silent instead of refusing. The nodes
// return in any order, so they may get each other's ports.
func powerOff(ctx context.Context, f *ongoing) error {
	if err := f.reserve(ctx, f.oneHost); err != nil {
		return err
	}
	f.begin(f.nodes, "%s; off for %v", names(f.nodes), f.For)
	f.disturb(cutBetween(f.nodes))
	for _, n := range f.nodes {
		if err := n.Kill(Highlander); err != nil {
			return err
		}
	}
	if err := f.while(ctx, cutBetween(f.nodes)); err != nil {
		return err
	}
	f.For = time.Second
	return f.restartAll(ctx, func(*Node) error { return nil })
}

// switchOver replaces the server with a standby that has all its writes.
func switchOver(ctx context.Context, f *ongoing) error {
	if err := f.reserve(ctx, f.all); err != nil {
		return err
	}
	n := f.nodes[0]
	f.begin(f.nodes, "%s; promoted after %v", n.Name, f.For)
	if err := n.Terminate(); err != nil {
		return err
	}
	if err := n.awaitEnd(ctx); err != nil {
		return err
	}
	if err := n.promote(); err != nil {
		return err
	}
	return f.startAgain(ctx, n)
}

func rolling(ctx context.Context, f *ongoing) error {
	if err := f.reserve(ctx, f.all); err != nil {
		return err
	}
	f.random.Shuffle(len(f.nodes), func(i, j int) { f.nodes[i], f.nodes[j] = f.nodes[j], f.nodes[i] })
	f.begin(f.nodes, "%s, in this order, with %v between two", names(f.nodes), f.For)
	for _, n := range f.nodes {
		if err := n.Terminate(); err != nil {
			return err
		}
		if err := f.startAgain(ctx, n); err != nil {
			return err
		}
		if err := pause(ctx, f.For); err != nil {
			return err
		}
	}
	return nil
}

func names(nodes []*Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	return strings.Join(all, " ")
}

// disturb sets what this fault does to links; nil ends that.
func (f *ongoing) disturb(link func(from, to *Node) Link) {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	if link == nil {
		delete(f.r.broken, f.Number)
	} else {
		f.r.broken[f.Number] = link
		f.fault.CutOff = f.r.lab.cutOffBy(link)
	}
	nodes := f.r.lab.allHosts()
	f.r.lab.Set(func(from, to int) (worst Link) {
		for _, broken := range f.r.broken {
			worst = worst.with(broken(nodes[from], nodes[to]))
		}
		return worst
	})
}

// cutOffBy returns the names of the nodes that have a bad link to or from a node of the server.
func (l *Lab) cutOffBy(link func(from, to *Node) Link) (names []string) {
	for _, n := range l.Nodes {
		if slices.ContainsFunc(l.Servers, func(s *Node) bool { return link(n, s).with(link(s, n)) != Link{} }) {
			names = append(names, n.Name)
		}
	}
	return names
}

// while disturbs links for as long as the fault lasts.
func (f *ongoing) while(ctx context.Context, link func(from, to *Node) Link) error {
	f.disturb(link)
	defer f.disturb(nil)
	return pause(ctx, f.For)
}

// cutBetween cuts the nodes of one side from those of the other.
func cutBetween(side []*Node) func(from, to *Node) Link {
	return func(from, to *Node) Link {
		return Link{Cut: slices.Contains(side, from) != slices.Contains(side, to)}
	}
}

// beginSplit notes that some hosts are about to be cut off.
func (f *ongoing) beginSplit(hosts []*Node) {
	side := f.r.lab.nodesOn(hosts...)
	var other []*Node
	for _, n := range f.r.lab.allNodes() {
		if !slices.Contains(side, n) {
			other = append(other, n)
		}
	}
	holder := "nobody"
	if running := f.r.lab.Running(); len(running) > 0 {
		holder = running[len(running)-1].Name()
	}
	f.begin(f.r.lab.Nodes, "%s | %s for %v; %s ran the child", names(side), names(other), f.For, holder)
	if len(f.r.lab.Servers) > 0 {
		return // the side of the server has the child, not the larger one
	}
	for _, nodes := range [][]*Node{side, other} {
		f.fault.Sides = append(f.fault.Sides, strings.Fields(names(nodes)))
	}
}

func (f *ongoing) shuffled(nodes []*Node) []*Node {
	nodes = slices.Clone(nodes)
	f.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// pair draws two hosts that talk to each other: where there is a server, it is one
// of them.
func (f *ongoing) pair() (a, b *Node) {
	nodes := f.shuffled(f.r.lab.hosts())
	if len(f.r.lab.Servers) == 0 {
		return nodes[0], nodes[1]
	}
	pair := f.shuffled([]*Node{nodes[0], f.shuffled(f.r.lab.Servers)[0]})
	return pair[0], pair[1]
}

func split(ctx context.Context, f *ongoing) error {
	nodes := f.shuffled(f.r.lab.allHosts())
	side := nodes[:1+f.random.IntN(len(nodes)-1)]
	f.beginSplit(side)
	return f.while(ctx, cutBetween(side))
}

// splitUntilWon cuts the holder off, alone or with others but in the smaller
// part, and heals the split in the very moment in which the larger part gives it up
// or has a holder of its own.
func splitUntilWon(ctx context.Context, f *ongoing) error {
	one, err := f.r.lab.AwaitOne(ctx)
	if err != nil {
		return err
	}
	holder := f.r.lab.Node(one).host()
	others := slices.DeleteFunc(f.shuffled(f.r.lab.hosts()), func(n *Node) bool { return n == holder })
	side := append([]*Node{holder}, others[:f.random.IntN((len(others)+1)/2)]...)
	larger := f.r.lab.nodesOn(others[len(side)-1:]...)
	signs := []struct{ file, text string }{{"log", "lease acquired"}, {"events", `"acquired"`}, {"log", "was given up"}}
	if len(f.r.lab.Servers) > 0 {
		signs = signs[:2] // no node gives up another one
	}
	sign := signs[f.random.IntN(len(signs))]
	late := between(f.random, 0, 30*time.Millisecond)
	f.For = 0
	f.beginSplit(side)
	f.fault.What += fmt.Sprintf("; healed %v after the first %q there", late, sign.text)
	sizes := map[*Node]int64{}
	for _, n := range larger {
		sizes[n] = n.size(sign.file)
	}
	f.disturb(cutBetween(side))
	defer f.disturb(nil)
	for give := now() + 15*time.Second; now() < give; {
		for _, n := range larger {
			if bytes.Contains(n.since(sign.file, sizes[n]), []byte(sign.text)) {
				return pause(ctx, late)
			}
		}
		if err := pause(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return nil // nobody took over, which Check reports
}

func (n *Node) file(which string) string {
	if which == "events" {
		return n.events
	}
	return n.log.Name()
}

func (n *Node) size(which string) int64 {
	info, err := os.Stat(n.file(which))
	if err != nil {
		return 0
	}
	return info.Size()
}

// since returns what was written to a file of the node since it had a size.
func (n *Node) since(which string, size int64) []byte {
	if n.size(which) <= size {
		return nil
	}
	text, err := os.ReadFile(n.file(which))
	if err != nil {
		return nil
	}
	return text[size:]
}

// partial cuts one link between two nodes that both reach the others.
func partial(ctx context.Context, f *ongoing) error {
	a, b := f.pair()
	f.begin([]*Node{a, b}, "%s and %s do not reach each other for %v", f.role(a), f.role(b), f.For)
	return f.while(ctx, func(from, to *Node) Link {
		return Link{Cut: from == a && to == b || from == b && to == a}
	})
}

// oneWay loses what a node sends, or what it should receive, or one direction of
// one link.
func oneWay(ctx context.Context, f *ongoing) error {
	a, b := f.pair()
	switch f.random.IntN(3) {
	case 0:
		f.begin([]*Node{a}, "nothing that %s sends arrives, for %v", f.role(a), f.For)
		return f.while(ctx, func(from, _ *Node) Link { return Link{Cut: from == a} })
	case 1:
		f.begin([]*Node{a}, "%s receives nothing, for %v", f.role(a), f.For)
		return f.while(ctx, func(_, to *Node) Link { return Link{Cut: to == a} })
	}
	f.begin([]*Node{a, b}, "nothing from %s reaches %s, for %v", f.role(a), f.role(b), f.For)
	return f.while(ctx, func(from, to *Node) Link { return Link{Cut: from == a && to == b} })
}

func loss(ctx context.Context, f *ongoing) error {
	share := 0.05 + 0.25*f.random.Float64()
	f.begin(f.r.lab.Nodes, "%.0f %% of all frames, for %v", 100*share, f.For)
	return f.while(ctx, func(_, _ *Node) Link { return Link{Loss: share} })
}

func delay(ctx context.Context, f *ongoing) error {
	l := Link{Delay: between(f.random, 10*time.Millisecond, 300*time.Millisecond), Jitter: between(f.random, 0, 300*time.Millisecond)}
	f.begin(f.r.lab.Nodes, "%v and up to %v more, for %v", l.Delay, l.Jitter, f.For)
	return f.while(ctx, func(_, _ *Node) Link { return l })
}

// flap cuts a host off again and again. In between, its links work for less than the time between two pings.
func flap(ctx context.Context, f *ongoing) error {
	host := f.one(f.r.lab.Nodes)[0].host()
	f.begin(f.r.lab.nodesOn(host), "the links of %s flap for %v", f.role(host), f.For)
	defer f.disturb(nil)
	for end := now() + f.For; now() < end; {
		f.disturb(cutBetween([]*Node{host}))
		if err := pause(ctx, min(between(f.random, time.Second, 6*time.Second), end-now())); err != nil {
			return err
		}
		f.disturb(nil)
		if err := pause(ctx, between(f.random, 0, 200*time.Millisecond)); err != nil {
			return err
		}
	}
	return nil
}

func reject(ctx context.Context, f *ongoing) error {
	host := f.one(f.r.lab.Nodes)[0].host()
	how := Rejections[f.random.IntN(len(Rejections))]
	f.begin(f.r.lab.nodesOn(host), "the host of %s rejects with %q for %v", f.role(host), how, f.For)
	end, err := host.Reject(how)
	if err != nil {
		return err
	}
	return errors.Join(pause(ctx, f.For), end())
}

// logged returns the lines with all these words that the node has logged since
// its last start.
func (n *Node) logged(words ...string) (found []string) {
	text, err := os.ReadFile(n.log.Name())
	if err != nil {
		return []string{err.Error()}
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, startMark) {
			found = nil
		}
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
			found = append(found, line)
		}
	}
	return found
}

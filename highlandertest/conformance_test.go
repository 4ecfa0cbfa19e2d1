package highlandertest

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/internal/test/suite"
)

// wrongVar names the wrong cluster that TestWrongCluster runs the checks on.
const wrongVar = "HIGHLANDERTEST_WRONG_CLUSTER"

func TestMemoryPasses(t *testing.T) { TestCluster(t, memory) }

func TestServerPasses(t *testing.T) { virtually(t, onServer) }

// virtually runs all checks, each in a bubble of virtual time.
func virtually(t *testing.T, newFixture func(*testing.T) Fixture) {
	for _, group := range groups {
		t.Run(group, func(t *testing.T) {
			for _, check := range checksOf(t, group, newFixture) {
				t.Run(check.name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { check.run(open(t, newFixture)) })
				})
			}
		})
	}
}

// TestWrongClustersAreCaught tests the suite: each cluster is wrong in one way,
// and the check that is there for it must fail, and say what is wrong.
func TestWrongClustersAreCaught(t *testing.T) {
	suite.NeedCI(t)
	for _, wrong := range wrongClusters {
		t.Run(wrong.name, func(t *testing.T) {
			t.Parallel()
			group, check, _ := strings.Cut(wrong.check, "/")
			pattern := "^TestWrongCluster$/^" + group + "$/^" + strings.ReplaceAll(check, " ", "_")
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+pattern)
			cmd.Env = append(os.Environ(), wrongVar+"="+wrong.name)
			out, err := cmd.CombinedOutput()
			if err == nil || !strings.Contains(string(out), wrong.says) {
				t.Errorf("the suite should have failed with %q: %v\n%s", wrong.says, err, out)
			}
		})
	}
}

// TestWrongCluster is the process that TestWrongClustersAreCaught runs for each of them.
func TestWrongCluster(t *testing.T) {
	for _, wrong := range wrongClusters {
		if wrong.name == os.Getenv(wrongVar) {
			patience = 30 * serverTTL // of virtual time
			good := memory
			if strings.HasPrefix(wrong.check, "Faults/") {
				good = onServer
			}
			virtually(t, func(t *testing.T) Fixture { return wrong.spoil(good(t)) })
		}
	}
}

const (
	inVain   = "deadline exceeded" // found by waiting for what never comes
	deadlock = "deadlock"          // of all goroutines, as in a call that never returns
)

var wrongClusters = []struct {
	name  string
	spoil func(Fixture) Fixture
	check string // the beginning of the one that must fail
	says  string // what the failure must print
}{
	{"each node for itself", eachForItself, "Leases/one node", "two holders"},
	{"no exclusion within a process", spoilNodes(noExclusionInside), "Leases/one node", "two holders"},
	{"release does nothing", spoilLeases(func(l *spoiltLease) { l.release = func(context.Context) error { return nil } }), "Leases/one node", inVain},
	{"who is next lets others pass", spoilNodes(secondTurn), "Leases/one node", inVain},
	{"a lease has a reason while it is held", spoilLeases(func(l *spoiltLease) { l.err = func() error { return highlander.ErrClosed } }), "Leases/one node", "want nil while it is held"},
	{"a lease is done while it is held", spoilLeases(func(l *spoiltLease) { l.done = closed }), "Leases/one node", "Done is closed"},
	{"leases run out unannounced", spoilExpires(func(highlander.Lease) time.Time { return time.Now().Add(time.Second) }), "Leases/one node", "but leases last 0s"},
	{"tokens are per node", tokensPerNode, "Leases/one node", "token does not grow"},
	{"all nodes have one name", spoilNodes(func(n *spoiltNode) { n.node = func() string { return "node" } }), "Leases/one node", "is empty or taken"},
	{"lookup does not know who is next", spoilHolders(func(h *highlander.Holder) { h.Next = "" }), "Leases/one node", "sees: b#1 is next"},
	{"lookup knows no meta", spoilHolders(func(h *highlander.Holder) { h.Meta = "" }), "Leases/one node", "sees: who has"},
	{"lookup knows no time", spoilHolders(func(h *highlander.Holder) { h.Since = time.Time{} }), "Leases/one node", "sees: who has"},
	{"lookup never forgets", spoilNodes(neverForget), "Leases/one node", "sees: who has"},
	{"holders are in no order", spoilNodes(reverseHolders), "Leases/odd ids", "is not sorted by ID"},
	{"holders are one's own", spoilNodes(ownHolders), "Leases/one node", "sees: who has"},

	{"nobody is asked to move", spoilNodes(func(n *spoiltNode) {
		n.move = func(context.Context, string, string) error { return nil }
	}), "Leases/a holder is asked", "waited in vain: the holder is asked"},
	{"a move ignores who is to be next", spoilNodes(func(n *spoiltNode) {
		n.move = func(ctx context.Context, id, _ string) error { return n.Cluster.Move(ctx, id, "") }
	}), "Leases/a holder is asked", inVain},

	{"release leaves Done open", spoilLeases(func(l *spoiltLease) { l.done = func() <-chan struct{} { return nil } }), "Leases/release", "Done is open after its end"},
	{"release leaves no reason", spoilLeases(func(l *spoiltLease) { l.err = func() error { return nil } }), "Leases/release", "Err is <nil>, want ErrClosed"},
	{"the second release fails", spoilLeases(failingRelease), "Leases/release", "was released before"},
	{"the second release is of the next lease", releaseWhoever, "Leases/release", "Done is closed"},

	{"an ended context is ignored while the id is free", spoilNodes(ignoreEndedContext), "Leases/cancel", "want its cause"},
	{"the cause is lost", spoilNodes(loseCause), "Leases/cancel", "want its cause"},
	{"a wait cannot be ended", spoilNodes(ignoreContext), "Leases/cancel", deadlock},
	{"a cancelled wait stays in the queue", spoilNodes(stayInQueue), "Leases/cancel", inVain},

	{"ids are in lower case", spoilIDs(strings.ToLower), "Leases/odd ids", inVain},
	{"ids are cut", spoilIDs(func(id string) string { return id[:min(len(id), 254)] }), "Leases/odd ids", inVain},
	{"bad ids are replaced", spoilIDs(replaceBadID), "Leases/bad ids", "want ErrInvalidID"},
	{"bad options are replaced", spoilNodes(replaceBadOptions), "Leases/bad ids", "want one that names the field"},

	{"ids beyond the sixtieth are not served", spoilNodes(limited(60)), "Leases/many ids", inVain},
	{"one in fifty acquires is let through", spoilNodes(letThrough(50)), "Leases/random load", "two holders"},
	{"a lease that came with the cancel is lost", spoilNodes(dropLateLease), "Leases/random load", inVain},

	{"acquire leaks", spoilNodes(leak), "Nodes/close", "goroutines were left behind"},
	{"close does nothing", spoilNodes(func(n *spoiltNode) { n.close = func() error { return nil } }), "Nodes/close", "Done is open after its end"},
	{"close leaves leases to run out", spoilNodes(closeKeepsLeases), "Nodes/close", inVain},
	{"close ends waits with another error", spoilNodes(closeWithOtherError), "Nodes/close", "want the error"},
	{"the second close fails", spoilNodes(closeOnce), "Nodes/close", "closed already"},
	{"a closed node has holders", spoilNodes(holdersAfterClose), "Nodes/close", "want ErrClosed"},
	{"an acquire survives close", spoilNodes(surviveClose), "Nodes/close", "Done is open after its end"},
	{"a node that comes back is alone", aloneIf("a"), "Nodes/a crashed node", "sees: who has"},
	{"a crash is not noticed", crashUnnoticed, "Nodes/a crashed node", inVain},

	{"an earlier holder can save", alter(alteredNode{lease: func(l highlander.Lease) highlander.Lease { return savesLate{l} }}), "Features/a checkpoint", "Save of an earlier holder"},
	{"a job overwrites its state", alter(alteredNode{lease: func(l highlander.Lease) highlander.Lease { return sharesCheckpoint{l} }}), "Features/a job", "want the last save"},
	{"messages are dropped", alter(alteredNode{lease: func(l highlander.Lease) highlander.Lease { return getsNoMessages{l} }}), "Features/a message", "waited in vain: the message"},
	{"conditions are ignored", alter(alteredNode{lease: func(l highlander.Lease) highlander.Lease { return ignoresCondition{l} }}), "Features/a report", "2 failures"},
	{"members are not sorted", alter(alteredNode{list: reversed}), "Features/the members", `it lists ["c#1" "b#1" "a#1"]`},
	{"a closed node stays a member", alter(alteredNode{list: alwaysThree}), "Features/the members", `the members ["a#1" "c#1"]`},
	{"nobody goes last", alter(alteredNode{options: func(o *highlander.AcquireOptions) { o.Placement.GoLastFor = 0 }}), "Features/placement", "c#1 is next"},
	{"nobody preempts", alter(alteredNode{options: func(o *highlander.AcquireOptions) { o.Placement.PreemptAfter = 0 }}), "Features/placement", "for a higher priority"},
	{"any node preempts", alter(alteredNode{options: preemptersFirst}), "Features/only the next", "a node that is not next"},
	{"pins are ignored", alter(alteredNode{lease: func(l highlander.Lease) highlander.Lease { return ignoresPin{l} }}), "Features/a pinned", "though its lease is pinned"},
	{"a restart forgives failures", alter(alteredNode{lease: func(l highlander.Lease) highlander.Lease { return ignoresCondition{l} }}), "Features/a restarted", "c#1 is next"},
	{"no id counts as load", alter(alteredNode{options: func(o *highlander.AcquireOptions) { o.Placement.Spread = false }}), "Features/a failing", "c#1 is next"},

	{"a restart lasts", hangForGood, "Faults/a short restart", "it was not renewed"},
	{"a lease is not renewed", spoilLeases(neverRenew), "Faults/a short restart", "it was not renewed"},
	{"nobody comes back after a hang", hangForGood, "Faults/the server hangs", inVain},
	{"a holder is told at the end", spoilLeases(tellLate), "Faults/the server hangs", "want ErrLeaseLost in time"},
	{"a holder is told another reason", spoilLeases(giveOtherReason), "Faults/the server hangs", "want ErrLeaseLost in time"},
	{"Expires goes on after the loss", spoilLeases(driftAfterDone), "Faults/the server hangs", "Expires has moved"},
	{"a holder that is not heard is not told", spoilLeases(neverTell), "Faults/what the holder sends", "two holders"},
	{"a lease is given out before the last one has run out", spoilExpires(func(l highlander.Lease) time.Time { return l.Expires().Add(serverTTL / 2) }), "Faults/what the holder sends", "before the end of"},
	{"a lease that was deleted is free", aloneIf("d"), "Faults/its record is deleted", "two holders"},
	{"tokens begin anew", tokensPerNode, "Faults/everything is deleted", "token does not grow"},
}

// memory is the fixture of the in-memory cluster.
func memory(*testing.T) Fixture { return fixtureOf(New()) }

func fixtureOf(c *Cluster) Fixture {
	return Fixture{
		Node:  func(_ *testing.T, name string) highlander.Cluster { return c.Node(name) },
		Crash: func(_ *testing.T, n highlander.Cluster) { c.Crash(baseName(n)) },
	}
}

// baseName is what the test called a node.
func baseName(n highlander.Cluster) string {
	name, _, _ := strings.Cut(n.Node(), "#")
	return name
}

// spoiltNode is a node whose methods can be replaced.
type spoiltNode struct {
	highlander.Cluster
	node    func() string
	acquire func(context.Context, string, highlander.AcquireOptions) (highlander.Lease, error)
	lookup  func(context.Context, string) (highlander.Holder, error)
	holders func(context.Context) ([]highlander.Holder, error)
	close   func() error
	move    func(ctx context.Context, id, to string) error
}

func (n *spoiltNode) Move(ctx context.Context, id, to string) error { return n.move(ctx, id, to) }
func (n *spoiltNode) Node() string                                  { return n.node() }
func (n *spoiltNode) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	return n.acquire(ctx, id, opts)
}
func (n *spoiltNode) Lookup(ctx context.Context, id string) (highlander.Holder, error) {
	return n.lookup(ctx, id)
}
func (n *spoiltNode) Holders(ctx context.Context) ([]highlander.Holder, error) { return n.holders(ctx) }
func (n *spoiltNode) Close() error                                             { return n.close() }

// spoilNodes replaces methods of every node.
func spoilNodes(spoil func(*spoiltNode)) func(Fixture) Fixture {
	return func(f Fixture) Fixture {
		open := f.Node
		f.Node = func(t *testing.T, name string) highlander.Cluster {
			inner := open(t, name)
			n := &spoiltNode{inner, inner.Node, inner.Acquire, inner.Lookup, inner.Holders, inner.Close, inner.Move}
			spoil(n)
			return n
		}
		return f
	}
}

// spoiltLease is a lease whose methods can be replaced.
type spoiltLease struct {
	highlander.Lease
	token   func() uint64
	done    func() <-chan struct{}
	err     func() error
	expires func() time.Time
	release func(context.Context) error
}

func (l *spoiltLease) Expires() time.Time                { return l.expires() }
func (l *spoiltLease) Token() uint64                     { return l.token() }
func (l *spoiltLease) Done() <-chan struct{}             { return l.done() }
func (l *spoiltLease) Err() error                        { return l.err() }
func (l *spoiltLease) Release(ctx context.Context) error { return l.release(ctx) }

// spoilLeases replaces methods of every lease.
func spoilLeases(spoil func(*spoiltLease)) func(Fixture) Fixture {
	return spoilNodes(func(n *spoiltNode) {
		n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
			l, err := n.Cluster.Acquire(ctx, id, opts)
			if err != nil {
				return nil, err
			}
			return spoilLease(l, spoil), nil
		}
	})
}

func spoilLease(l highlander.Lease, spoil func(*spoiltLease)) highlander.Lease {
	s := &spoiltLease{l, l.Token, l.Done, l.Err, l.Expires, l.Release}
	spoil(s)
	return s
}

// spoilIDs has ids stored as something else.
func spoilIDs(change func(string) string) func(Fixture) Fixture {
	return spoilNodes(func(n *spoiltNode) {
		n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
			return n.Cluster.Acquire(ctx, change(id), opts)
		}
		n.lookup = func(ctx context.Context, id string) (highlander.Holder, error) {
			h, err := n.Cluster.Lookup(ctx, change(id))
			h.ID = id
			return h, err
		}
	})
}

// spoilHolders changes what Lookup says.
func spoilHolders(change func(*highlander.Holder)) func(Fixture) Fixture {
	return spoilNodes(func(n *spoiltNode) {
		n.lookup = func(ctx context.Context, id string) (highlander.Holder, error) {
			h, err := n.Cluster.Lookup(ctx, id)
			change(&h)
			return h, err
		}
	})
}

func closed() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

func eachForItself(f Fixture) Fixture {
	f.Node = func(_ *testing.T, name string) highlander.Cluster { return New().Node(name) }
	return f
}

// noExclusionInside has one lease per process, which all its acquirers share.
func noExclusionInside(n *spoiltNode) {
	var mu sync.Mutex
	own := map[string]highlander.Lease{}
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		mu.Lock()
		l := own[id]
		mu.Unlock()
		if l != nil && l.Err() == nil {
			return l, nil
		}
		l, err := n.Cluster.Acquire(ctx, id, opts)
		mu.Lock()
		defer mu.Unlock()
		own[id] = l
		return l, err
	}
}

// letThrough sometimes gives out a lease that somebody else may hold.
func letThrough(every int) func(*spoiltNode) {
	return func(n *spoiltNode) {
		var mu sync.Mutex
		count := 0
		n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
			mu.Lock()
			count++
			through := count%every == 0
			mu.Unlock()
			if through {
				return New().Node("x").Acquire(ctx, id, opts)
			}
			return n.Cluster.Acquire(ctx, id, opts)
		}
	}
}

func limited(count int) func(*spoiltNode) {
	return func(n *spoiltNode) {
		var mu sync.Mutex
		ids := map[string]bool{}
		n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
			mu.Lock()
			served := ids[id] || len(ids) < count
			if served {
				ids[id] = true
			}
			mu.Unlock()
			if !served {
				<-ctx.Done()
				return nil, context.Cause(ctx)
			}
			return n.Cluster.Acquire(ctx, id, opts)
		}
	}
}

func failingRelease(l *spoiltLease) {
	inner := l.Lease.Release
	var once sync.Once
	l.release = func(ctx context.Context) error {
		err := errors.New("was released before")
		once.Do(func() { err = inner(ctx) })
		return err
	}
}

// releaseWhoever releases by id, not by lease.
func releaseWhoever(f Fixture) Fixture {
	var mu sync.Mutex
	newest := map[string]highlander.Lease{} // by id
	return spoilNodes(func(n *spoiltNode) {
		n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
			l, err := n.Cluster.Acquire(ctx, id, opts)
			if err != nil {
				return nil, err
			}
			mu.Lock()
			defer mu.Unlock()
			newest[id] = l
			return spoilLease(l, func(s *spoiltLease) {
				s.release = func(ctx context.Context) error {
					mu.Lock()
					defer mu.Unlock()
					return newest[id].Release(ctx)
				}
			}), nil
		}
	})(f)
}

// secondTurn makes node b release its first lease at once and wait again.
func secondTurn(n *spoiltNode) {
	if baseName(n.Cluster) != "b" {
		return
	}
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		l, err := n.Cluster.Acquire(ctx, id, opts)
		if err != nil {
			return nil, err
		}
		_ = l.Release(ctx)
		return n.Cluster.Acquire(ctx, id, opts)
	}
}

// tokensPerNode counts tokens on each node separately.
func tokensPerNode(f Fixture) Fixture {
	return spoilNodes(func(n *spoiltNode) {
		var mu sync.Mutex
		last := map[string]uint64{}
		n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
			l, err := n.Cluster.Acquire(ctx, id, opts)
			if err != nil {
				return nil, err
			}
			mu.Lock()
			defer mu.Unlock()
			last[id]++
			token := last[id]
			return spoilLease(l, func(l *spoiltLease) { l.token = func() uint64 { return token } }), nil
		}
	})(f)
}

func ignoreEndedContext(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		if ctx.Err() != nil {
			ctx = context.Background()
		}
		return n.Cluster.Acquire(ctx, id, opts)
	}
}

func loseCause(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		l, err := n.Cluster.Acquire(ctx, id, opts)
		if ctx.Err() != nil && err != nil {
			err = ctx.Err()
		}
		return l, err
	}
}

func ignoreContext(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		if ctx.Err() == nil {
			ctx = context.Background()
		}
		return n.Cluster.Acquire(ctx, id, opts)
	}
}

// stayInQueue returns when a wait is cancelled, but stays in the queue, and
// gets a lease of which nobody knows.
func stayInQueue(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		type result struct {
			lease highlander.Lease
			err   error
		}
		got := make(chan result, 1)
		go func() {
			l, err := n.Cluster.Acquire(context.Background(), id, opts)
			got <- result{l, err}
		}()
		select {
		case r := <-got:
			return r.lease, r.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// dropLateLease forgets the lease that comes when the context has ended. It waits for
// the lease, as if the two had come at once.
func dropLateLease(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		l, err := n.Cluster.Acquire(ctx, id, opts)
		if errors.Is(err, errEnough) {
			_, _ = n.Cluster.Acquire(context.Background(), id, opts)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return l, err
	}
}

// replaceBadID replaces an id that is not allowed.
func replaceBadID(id string) string {
	if highlander.ValidateID(id) != nil {
		return "replaced"
	}
	return id
}

// neverForget answers with the first holder it has seen.
func neverForget(n *spoiltNode) {
	var mu sync.Mutex
	first := map[string]highlander.Holder{}
	n.lookup = func(ctx context.Context, id string) (highlander.Holder, error) {
		mu.Lock()
		defer mu.Unlock()
		h, err := n.Cluster.Lookup(ctx, id)
		if old, ok := first[id]; ok {
			old.Next = h.Next
			return old, nil
		}
		if err == nil {
			first[id] = h
		}
		return h, err
	}
}

func reverseHolders(n *spoiltNode) {
	n.holders = func(ctx context.Context) ([]highlander.Holder, error) {
		all, err := n.Cluster.Holders(ctx)
		slices.SortFunc(all, func(a, b highlander.Holder) int { return cmp.Compare(b.ID, a.ID) })
		return all, err
	}
}

func ownHolders(n *spoiltNode) {
	n.holders = func(ctx context.Context) ([]highlander.Holder, error) {
		all, err := n.Cluster.Holders(ctx)
		return slices.DeleteFunc(all, func(h highlander.Holder) bool { return h.Node != n.Node() }), err
	}
}

func leak(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		go func() { select {} }()
		return n.Cluster.Acquire(ctx, id, opts)
	}
}

// closeKeepsLeases ends leases for the holder only.
func closeKeepsLeases(n *spoiltNode) {
	ended := make(chan struct{})
	var once sync.Once
	n.close = func() error {
		once.Do(func() { close(ended) })
		return nil
	}
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		l, err := n.Cluster.Acquire(ctx, id, opts)
		if err != nil {
			return nil, err
		}
		return spoilLease(l, func(l *spoiltLease) {
			l.done = func() <-chan struct{} { return ended }
			l.err = func() error {
				select {
				case <-ended:
					return highlander.ErrClosed
				default:
					return nil
				}
			}
		}), nil
	}
}

func closeWithOtherError(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		l, err := n.Cluster.Acquire(ctx, id, opts)
		if errors.Is(err, highlander.ErrClosed) {
			err = errors.New("connection reset")
		}
		return l, err
	}
}

func closeOnce(n *spoiltNode) {
	var once sync.Once
	n.close = func() error {
		err := errors.New("closed already")
		once.Do(func() { err = n.Cluster.Close() })
		return err
	}
}

func holdersAfterClose(n *spoiltNode) {
	n.holders = func(ctx context.Context) ([]highlander.Holder, error) {
		all, err := n.Cluster.Holders(ctx)
		if errors.Is(err, highlander.ErrClosed) {
			err = nil
		}
		return all, err
	}
}

// surviveClose gives out a lease after Close, from an Acquire that came before.
func surviveClose(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		l, err := n.Cluster.Acquire(ctx, id, opts)
		if errors.Is(err, highlander.ErrClosed) {
			l, err = New().Node("elsewhere").Acquire(ctx, id, opts)
		}
		if err != nil {
			return nil, err
		}
		return spoilLease(l, func(l *spoiltLease) { l.done = func() <-chan struct{} { return nil } }), nil
	}
}

func crashUnnoticed(f Fixture) Fixture {
	open, again := f.Node, ""
	f.Crash = func(*testing.T, highlander.Cluster) { again = " again" }
	f.Node = func(t *testing.T, name string) highlander.Cluster { return open(t, name+again) }
	return f
}

// spoilExpires replaces Expires.
func spoilExpires(expires func(highlander.Lease) time.Time) func(Fixture) Fixture {
	return spoilLeases(func(l *spoiltLease) { l.expires = func() time.Time { return expires(l.Lease) } })
}

func neverRenew(l *spoiltLease) {
	ends := l.Lease.Expires()
	l.expires = func() time.Time { return ends }
}

// tellLate closes Done when the lease has run out.
func tellLate(l *spoiltLease) {
	done := make(chan struct{})
	go func() {
		<-l.Lease.Done()
		time.Sleep(time.Until(l.Lease.Expires()))
		close(done)
	}()
	l.done = func() <-chan struct{} { return done }
}

func neverTell(l *spoiltLease) {
	l.done = func() <-chan struct{} { return nil }
	l.err = func() error { return nil }
}

func giveOtherReason(l *spoiltLease) {
	l.err = func() error {
		if err := l.Lease.Err(); !errors.Is(err, highlander.ErrLeaseLost) {
			return err
		}
		return highlander.ErrNotHeld
	}
}

// hangForGood has the server hang for good, whatever the fault is.
func hangForGood(f Fixture) Fixture {
	hang := f.Faults[slices.IndexFunc(f.Faults, func(fault Fault) bool { return fault.Name == "the server hangs" })]
	for i := range f.Faults {
		f.Faults[i].Do = func(t *testing.T, holder highlander.Cluster, id string) func() {
			hang.Do(t, holder, id)
			return func() {}
		}
	}
	return f
}

// driftAfterDone moves Expires, after Done, at each call but the first.
func driftAfterDone(l *spoiltLease) {
	asked := 0
	l.expires = func() time.Time {
		if l.Lease.Err() != nil {
			asked++
		}
		return l.Lease.Expires().Add(time.Duration(max(asked-1, 0)) * serverTTL)
	}
}

func replaceBadOptions(n *spoiltNode) {
	n.acquire = func(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
		return n.Cluster.Acquire(ctx, id, highlander.AcquireOptions{OnMove: opts.OnMove})
	}
}

// aloneIf has the nodes of a name that come late start a cluster of their own.
func aloneIf(name string) func(Fixture) Fixture {
	return func(f Fixture) Fixture {
		open, count := f.Node, 0
		f.Node = func(t *testing.T, asked string) highlander.Cluster {
			if count++; count > 3 && asked == name {
				return New().Node(name + " alone")
			}
			return open(t, asked)
		}
		return f
	}
}

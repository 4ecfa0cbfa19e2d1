package gossip_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/suite"
)

// patience is how long a step may take before the test fails. Steps normally take far less.
const patience = 60 * time.Second

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	endpoint.UseResolver() // the machine's name server may be slow or missing
	suite.Parallel(8)
	code := m.Run()
	if code == 0 && !goroutinesEnd() {
		code = 1
	}
	os.Exit(code)
}

// goroutinesEnd waits until no goroutines are left. memberlist's Shutdown does not wait for its
// own, and a running probe takes up to two probe intervals.
func goroutinesEnd() bool {
	var err error
	for end := time.Now().Add(patience); time.Now().Before(end); {
		if err = goleak.Find(); err == nil {
			return true
		}
	}
	fmt.Fprintln(os.Stderr, "goroutines were left behind:", err)
	return false
}

// logTo returns a logger whose lines are shown if the test fails.
func logTo(t testing.TB, level slog.Level) (*slog.Logger, *testLog) {
	w := &testLog{changed: make(chan struct{})}
	t.Cleanup(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if t.Failed() {
			t.Logf("log of the nodes:\n%s", w.text.Bytes())
		}
	})
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})), w
}

// testLog keeps the lines of a log.
type testLog struct {
	mu      sync.Mutex
	text    bytes.Buffer
	changed chan struct{}
}

func (w *testLog) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.changed)
	w.changed = make(chan struct{})
	return w.text.Write(b)
}

// lines returns the lines that contain a text, and a channel that is closed at the next line.
func (w *testLog) lines(containing string) (lines []string, more <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for line := range strings.Lines(w.text.String()) {
		if strings.Contains(line, containing) {
			lines = append(lines, line)
		}
	}
	return lines, w.changed
}

// world is the nodes of one test, each with a transport that can inject faults.
type world struct {
	t           testing.TB
	log         *slog.Logger
	text        *testLog
	config      gossip.Config // for every node
	peerTimeout time.Duration // how long nodes wait for an answer; zero: coordinator.PeerTimeout

	mu     sync.Mutex
	nodes  []*gossip.Cluster
	faults map[*gossip.Cluster]*faultyTransport
}

// newWorld returns a world whose nodes do not give up a slow node, however busy the machine is.
// They still notice at once that a process has ended.
func newWorld(t testing.TB) *world {
	w := newDetectingWorld(t)
	w.peerTimeout = patience
	return w
}

// newPlainWorld returns a world whose nodes admit all users, and so do not use the user key on any system.
func newPlainWorld(t testing.TB) *world {
	w := newWorld(t)
	w.config.Insecure = true
	return w
}

// detectingPatience is the Config.Patience of a detecting world. A starved node takes that long to
// give up a silent one, and a step may include that twice: for the coordinator and for its successor.
const detectingPatience = 10 * time.Second

// newDetectingWorld returns a world with the failure detection of production, and less patience.
func newDetectingWorld(t testing.TB) *world {
	w := &world{t: t, faults: map[*gossip.Cluster]*faultyTransport{}}
	w.log, w.text = logTo(t, slog.LevelInfo)
	t.Cleanup(w.closeAll)
	return w
}

// closeAll closes all nodes in parallel, as each takes a part of a second.
func (w *world) closeAll() {
	w.mu.Lock()
	nodes := w.nodes
	w.mu.Unlock()
	var closing sync.WaitGroup
	for _, c := range nodes {
		closing.Go(func() { c.Close() })
	}
	closing.Wait()
}

// logged returns the lines of the nodes' log that contain a text.
func (w *world) logged(containing string) []string {
	lines, _ := w.text.lines(containing)
	return lines
}

// awaitLog waits until count lines of the nodes' log contain a text.
func (w *world) awaitLog(containing string, count int) {
	w.t.Helper()
	for {
		lines, more := w.text.lines(containing)
		if len(lines) >= count {
			return
		}
		receive(w.t, more, fmt.Sprintf("%d lines in the log with %q", count, containing))
	}
}

// Nodes keep looking for lost nodes at their old address, and tests restart nodes at the same
// address. So no other test or process may get an address that a test has used. Each test
// process uses its own loopback IP, if the system has several, and each port only once.
var (
	ownIP    = suite.LoopbackIP()
	lastPort atomic.Uint32
)

// nextPort returns a port below the range from which the kernel chooses free ports.
func nextPort() int { return 10_000 + int((lastPort.Add(1)+uint32(os.Getpid())*100)%20_000) }

// bind opens the transport of a node; on a new port if port is zero.
func bind(t testing.TB, port int) *faultyTransport {
	t.Helper()
	for try := 1; ; try++ {
		inner, err := gossip.Listen(fmt.Sprint(ownIP, ":", cmp.Or(port, nextPort())))
		if err == nil {
			return newFaultyTransport(inner)
		}
		if port != 0 || try == 100 {
			t.Fatal(err)
		}
	}
}

func addrOf(transport *faultyTransport) string { return transport.port.Addr().String() }

func portOf(t testing.TB, addr string) int {
	t.Helper()
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	return int(a.Port())
}

// join opens a node that joins others. Without others, it starts a cluster.
func (w *world) join(name string, others ...*gossip.Cluster) *gossip.Cluster {
	w.t.Helper()
	var addrs []string
	for _, c := range others {
		addrs = append(addrs, c.Addr())
	}
	cfg := w.config
	if len(others) > 0 {
		cfg = cfg.Meeting()
	}
	c, err := w.tryJoinAs(w.t.Context(), cfg, bind(w.t, 0), name, addrs...)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w *world) tryJoin(ctx context.Context, transport *faultyTransport, name string, addrs ...string) (*gossip.Cluster, error) {
	return w.tryJoinAs(ctx, w.config, transport, name, addrs...)
}

// tryJoinAs is tryJoin with another configuration.
func (w *world) tryJoinAs(ctx context.Context, cfg gossip.Config, transport *faultyTransport, name string, addrs ...string) (*gossip.Cluster, error) {
	cfg.Name, cfg.Join, cfg.Port, cfg.Logger = name, addrs, transport.port, w.log
	if len(addrs) == 0 {
		cfg = cfg.StartingAlone()
	}
	if w.peerTimeout > 0 {
		cfg = cfg.WithPeerTimeout(w.peerTimeout)
	} else {
		cfg.Patience = cmp.Or(cfg.Patience, detectingPatience)
	}
	c, err := gossip.Join(ctx, cfg)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes = append(w.nodes, c)
	w.faults[c] = transport
	return c, nil
}

// cluster opens n nodes that all see each other.
func (w *world) cluster(n int) []*gossip.Cluster {
	w.t.Helper()
	nodes := []*gossip.Cluster{w.join("n00")}
	var joining sync.WaitGroup
	for i := 1; i < n; i++ {
		joining.Go(func() {
			if _, err := w.tryJoinAs(w.t.Context(), w.config.Meeting(), bind(w.t, 0), fmt.Sprintf("n%02d", i), nodes[0].Addr()); err != nil {
				w.t.Error(err)
			}
		})
	}
	joining.Wait()
	nodes = slices.Clone(w.nodes)
	slices.SortFunc(nodes, func(a, b *gossip.Cluster) int { return strings.Compare(a.Node(), b.Node()) })
	w.see(n, nodes...)
	return nodes
}

func membersOf(c *gossip.Cluster) []highlander.Member {
	members, _ := c.Members(context.Background())
	return members
}

// see waits until each of the nodes sees count members, itself included.
func (w *world) see(count int, nodes ...*gossip.Cluster) {
	w.t.Helper()
	for _, c := range nodes {
		w.awaitView(c, fmt.Sprintf("%d members", count), func(members []highlander.Member) bool { return len(members) == count })
	}
}

// seeNot waits until a node does not see another one.
func (w *world) seeNot(c, other *gossip.Cluster) {
	w.t.Helper()
	w.awaitView(c, other.Node()+" is out of view", func(members []highlander.Member) bool {
		return !slices.ContainsFunc(members, func(m highlander.Member) bool { return m.Node == other.Node() })
	})
}

func (w *world) awaitView(c *gossip.Cluster, what string, ok func([]highlander.Member) bool) {
	w.t.Helper()
	for end := time.Now().Add(patience); !ok(membersOf(c)); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("%s: waited in vain for: %s; it sees %v", c.Node(), what, membersOf(c))
		}
	}
}

// cut cuts the network between two groups of nodes until heal.
func (w *world) cut(left, right []*gossip.Cluster) {
	for _, c := range left {
		w.faults[c].Cut(addrsOf(right)...)
	}
	for _, c := range right {
		w.faults[c].Cut(addrsOf(left)...)
	}
}

// cutOneWay drops everything that the nodes in from send to the nodes in to.
func (w *world) cutOneWay(from, to []*gossip.Cluster) {
	for _, c := range from {
		w.faults[c].Cut(addrsOf(to)...)
	}
	for _, c := range to {
		w.faults[c].DropReplies(addrsOf(from)...)
	}
}

// split cuts the network between two groups of nodes, and waits until each group has given up
// the other.
func (w *world) split(left, right []*gossip.Cluster) {
	w.t.Helper()
	w.cut(left, right)
	w.see(len(left), left...)
	w.see(len(right), right...)
}

func (w *world) heal() {
	for _, fault := range w.faults {
		fault.Cut()
		fault.DropReplies()
	}
}

func addrsOf(nodes []*gossip.Cluster) (addrs []string) {
	for _, c := range nodes {
		addrs = append(addrs, c.Addr())
	}
	return addrs
}

// recorder runs singletons of one id, and records when their children run.
type recorder struct {
	t testing.TB

	mu      sync.Mutex
	running map[string]bool // nodes whose child runs
	ends    []ending
	changed chan struct{}
}

// ending is how a child ended.
type ending struct {
	node  string
	cause error
}

func newRecorder(t testing.TB) *recorder {
	return &recorder{t: t, running: map[string]bool{}, changed: make(chan struct{})}
}

// wrap runs a singleton on a node until the test ends.
func (s *recorder) wrap(c *gossip.Cluster) {
	ctx, stop := context.WithCancel(context.Background())
	single := highlander.Wrap(c, highlander.ChildSpec{ID: "id", Service: highlander.ServiceFunc(func(ctx context.Context) error {
		return s.runChild(ctx, c.Node())
	})}, highlander.WithLogger(slog.New(slog.DiscardHandler)))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		single.Serve(ctx)
	}()
	s.t.Cleanup(func() {
		stop()
		<-ended
	})
}

// runChild is the child: it runs until ctx ends.
func (s *recorder) runChild(ctx context.Context, node string) error {
	s.note(func() { s.running[node] = true })
	<-ctx.Done()
	s.note(func() {
		delete(s.running, node)
		s.ends = append(s.ends, ending{node, context.Cause(ctx)})
	})
	return nil
}

func (s *recorder) note(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	close(s.changed)
	s.changed = make(chan struct{})
}

// await waits until ok returns true. It calls ok with the lock held.
func (s *recorder) await(what string, ok func() bool) {
	s.t.Helper()
	deadline := time.After(patience)
	for {
		s.mu.Lock()
		done, changed := ok(), s.changed
		state := fmt.Sprintf("running on %v, ended: %v", s.running, s.ends)
		s.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			s.t.Fatalf("waited in vain for: %s; the child is %s", what, state)
		}
	}
}

// oneRuns waits until the child runs on exactly one node, and returns its name.
func (s *recorder) oneRuns() string {
	s.t.Helper()
	return s.run(1)[0]
}

// run waits until the child runs on exactly n nodes, and returns their names.
func (s *recorder) run(n int) (nodes []string) {
	s.t.Helper()
	s.await(fmt.Sprintf("it runs on %d nodes", n), func() bool {
		nodes = nodes[:0]
		for node := range s.running {
			nodes = append(nodes, node)
		}
		return len(nodes) == n
	})
	slices.Sort(nodes)
	return nodes
}

// endedBy returns the causes with which the child ended on a node.
func (s *recorder) endedBy(node string) (causes []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.ends {
		if e.node == node {
			causes = append(causes, e.cause)
		}
	}
	return causes
}

// acquire acquires an id that is free or will be soon.
func acquire(t testing.TB, c *gossip.Cluster, id string) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	l, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
	if err != nil {
		t.Fatalf("%s: acquire %q: %v", c.Node(), id, err)
	}
	return l
}

// held checks that a lease has not ended.
func held(t testing.TB, l highlander.Lease) {
	t.Helper()
	select {
	case <-l.Done():
		t.Errorf("the lease was lost: %v", l.Err())
	default:
	}
}

// receive waits for a value, or for the end of the channel.
func receive[T any](t testing.TB, from <-chan T, what string) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(patience):
		t.Fatalf("waited in vain for %s", what)
		panic("unreachable")
	}
}

// isCause says whether want is the only cause.
func isCause(causes []error, want error) bool { return len(causes) == 1 && errors.Is(causes[0], want) }

package fleet

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"highlander"
	"highlander/gossip"
)

// nodeMode is the only argument of a process that is a node. It reads a Setup and then
// orders from its standard input, and writes events to its standard output, each a JSON
// object in a line.
const nodeMode = "__node"

// patience is short, so that a frozen node of an embedded cluster is replaced while one watches.
const patience = 2 * time.Second

// Setup says what a node is: one of an embedded cluster, unless it has a URL.
type Setup struct {
	Name  string   `json:"name"`
	Label string   `json:"label,omitempty"` // of the embedded cluster
	Join  []string `json:"join,omitempty"`  // addresses of its other nodes
	URL   string   `json:"url,omitempty"`   // of a server
	Peer  string   `json:"peer,omitempty"`  // who competes there; empty: highlander

	// Schedules makes scheduled jobs of the ids that it has.
	Schedules map[string]string `json:"schedules,omitempty"`

	// Command, if set, runs as the node in place of this binary: it prints Events, and ends
	// when its standard input does.
	Command []string `json:"-"`
}

// order is what a node does next.
type order struct {
	Op    string   `json:"op"`
	IDs   []string `json:"ids,omitempty"`   // opCompete
	Addrs []string `json:"addrs,omitempty"` // opCut
}

const (
	opCompete = "compete" // for the ids
	opCut     = "cut"     // drop what goes to the addresses, and to no others
	opCollect = "collect" // garbage, as an idle program does by itself every few minutes
)

// Event is what a node tells.
type Event struct {
	Kind   string            `json:"event"`
	At     time.Time         `json:"at,omitzero"` // by the clock of the machine; by default when it is read
	ID     string            `json:"id,omitempty"`
	Member highlander.Member `json:"member,omitzero"` // with Ready, in an embedded cluster
}

const (
	Ready   = "ready"   // the node takes orders
	Started = "started" // the child of ID runs
	Stopped = "stopped" // the child of ID returns
)

// Server opens a cluster that has its leases on a server, for a node with that name.
type Server func(url, name string) (highlander.Cluster, error)

// Peer is what users would take instead of highlander. It runs child when it is this node's
// turn, and lets others have theirs when child has returned. It returns when ctx has ended.
type Peer func(ctx context.Context, url, id string, child highlander.ServiceFunc) error

// Main becomes a node in a process that was started as one, and does not return then. The
// node ends with its input, which ends when the parent is gone.
func Main(open Server, peers map[string]Peer) {
	if len(os.Args) != 2 || os.Args[1] != nodeMode {
		return
	}
	// A signal may reach all processes, but the parent ends the nodes.
	signal.Ignore(os.Interrupt, syscall.SIGTERM)
	n := &node{events: make(chan Event, 1024)}
	var writing sync.WaitGroup
	writing.Go(n.write)
	if err := n.run(open, peers); err != nil {
		fail(err)
	}
	close(n.events)
	writing.Wait()
	os.Exit(0)
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "node:", err)
	os.Exit(1)
}

type node struct {
	network *Network   // of an embedded cluster
	events  chan Event // for one goroutine that writes them: the stacks of thousands of children stay small
}

func (n *node) write() {
	out := bufio.NewWriter(os.Stdout)
	for e := range n.events {
		_ = json.NewEncoder(out).Encode(e) // if the parent is gone, the input ends as well
		if len(n.events) == 0 {
			_ = out.Flush()
		}
	}
}

func (n *node) tell(e Event) {
	e.At = time.Now()
	n.events <- e
}

func (n *node) run(open Server, peers map[string]Peer) error {
	orders := json.NewDecoder(os.Stdin)
	var s Setup
	if err := orders.Decode(&s); err != nil {
		return fmt.Errorf("read the setup: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	compete, ready := peers[s.Peer], Event{Kind: Ready}
	if s.Peer == "" {
		cluster, err := n.join(ctx, open, s)
		if err != nil {
			return err
		}
		defer cluster.Close()
		if embedded, ok := cluster.(*gossip.Cluster); ok {
			ready.Member = highlander.Member{Node: embedded.Node(), Addr: embedded.Addr()}
		}
		compete = func(ctx context.Context, _, id string, child highlander.ServiceFunc) error {
			if schedule := s.Schedules[id]; schedule != "" {
				return n.serveJob(ctx, cluster, id, schedule)
			}
			return highlander.Wrap(cluster, highlander.ChildSpec{ID: id, Service: child}, highlander.WithLogger(quiet)).Serve(ctx)
		}
	}
	n.tell(ready)
	var competing sync.WaitGroup
	defer competing.Wait()
	defer cancel()
	for {
		var o order
		if err := orders.Decode(&o); err != nil {
			return nil
		}
		switch o.Op {
		case opCompete:
			for _, id := range o.IDs {
				competing.Go(func() {
					err := compete(ctx, s.URL, id, func(ctx context.Context) error {
						n.tell(Event{Kind: Started, ID: id})
						<-ctx.Done()
						n.tell(Event{Kind: Stopped, ID: id})
						return nil
					})
					if ctx.Err() == nil {
						fail(err)
					}
				})
			}
		case opCut:
			n.network.Split(o.Addrs...)
		case opCollect:
			debug.FreeOSMemory()
		}
	}
}

// join joins the cluster on a server, or the embedded one on loopback.
func (n *node) join(ctx context.Context, open Server, s Setup) (highlander.Cluster, error) {
	if s.URL != "" {
		return open(s.URL, s.Name)
	}
	port, err := gossip.Listen("127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n.network = NewNetwork(port)
	config := gossip.Config{Name: s.Name, Label: s.Label, Port: port, Join: s.Join, Patience: patience, Logger: quiet}
	if len(s.Join) == 0 {
		config.Expect = 1
	}
	return gossip.Join(ctx, config)
}

var quiet = slog.New(slog.DiscardHandler)

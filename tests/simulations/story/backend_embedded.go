package story

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"highlander"

	"highlander/gossip"
	"highlander/internal/base/retry"
	"highlander/internal/connect/statehome"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/tests/tools/memnet"
)

const (
	machineCount = 3
	quorum       = 2
	portsPerHost = 8

	// The name of the idle process of each machine, and how long after the boot it starts. A replica
	// starts earlier, so either may become the coordinator.
	idleName  = "idle"
	idleDelay = 700 * time.Millisecond
)

// machine returns the position of the machine of an embedded cluster that a host is on. The hosts a,
// b and c are the three machines. Any other host is like a container on one of them.
func (h Host) machine() int { return int(h[len(h)-1]-1) % machineCount }

// firstPort returns the address that the nodes of a machine have in their configuration.
func firstPort(machine int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 1, byte(machine + 1)}), gossip.DefaultPort)
}

// embedded is the backend of package gossip: real nodes with real folders, on a network in memory.
type embedded struct {
	config   Cluster
	recorder *recorder
	network  *memnet.Network
	folders  *folders
	stopIdle [machineCount]context.CancelFunc
	idling   sync.WaitGroup

	mu    sync.Mutex
	nodes []*embeddedNode // those that have joined, and have not ended
}

// embeddedNode is a node of an embedded cluster. It stands for a process.
type embeddedNode struct {
	*gossip.Cluster
	start   time.Time
	machine int
	isIdle  bool
	end     func(since time.Duration, hasCrashed bool) // frees its port and its folder; only the first call counts
}

// ProcessStart returns the time that highlander.WithPriorityNewest uses.
func (n *embeddedNode) ProcessStart() time.Time { return n.start }

func (n *embeddedNode) Close() error {
	defer n.end(now(), false)
	return n.Cluster.Close()
}

func newEmbedded(t *testing.T, c Cluster, r *recorder) *embedded {
	e := &embedded{config: c, recorder: r, network: memnet.New(max(c.Latency, 100*time.Microsecond)), folders: newFolders(t)}
	for machine := range machineCount {
		e.boot(machine)
	}
	return e
}

// idleStart returns how long after its boot a machine starts its idle process.
func idleStart(machine int) time.Duration { return idleDelay + time.Duration(machine)*startInterval }

// boot connects a machine, and starts its idle process if the ports are shared.
func (e *embedded) boot(machine int) {
	e.setIsolated(machine, false)
	ctx, stop := context.WithCancel(context.Background())
	e.stopIdle[machine] = stop
	e.idling.Go(func() {
		if e.config.NoPorts || !retry.Sleep(ctx, idleStart(machine)) {
			return
		}
		if n, crash := e.joinOn(ctx, machine, idleName); n != nil {
			<-ctx.Done()
			crash()
			_ = n.Close() // it returns no error
		}
	})
}

func (e *embedded) setIsolated(machine int, isolated bool) {
	e.network.SetIsolated(firstPort(machine).Addr(), isolated)
}

func (e *embedded) join(ctx context.Context, name string) (highlander.Cluster, func()) {
	return e.joinOn(ctx, Host(name).machine(), name)
}

func (e *embedded) usersPerFolder() int {
	if e.config.NoPorts {
		return 1
	}
	return 2 // in a deploy with Surge, the new process waits for the old process's folder
}

func (e *embedded) joinOn(ctx context.Context, machine int, name string) (_ highlander.Cluster, crash func()) {
	port := e.network.Listen(firstPort(machine))
	folder, leaveFolder := e.folders.take(owner{machine, name}, e.usersPerFolder())
	n := &embeddedNode{machine: machine, isIdle: name == idleName}
	var ended sync.Once
	n.end = func(since time.Duration, hasCrashed bool) {
		ended.Do(func() {
			leaveFolder(hasCrashed)
			_ = port.Close() // it returns no error
			e.recordChange(machine, since)
			e.mu.Lock()
			defer e.mu.Unlock()
			e.nodes = slices.DeleteFunc(e.nodes, func(other *embeddedNode) bool { return other == n })
		})
	}

	launched := now()
	cfg := e.configOf(machine, folder)
	cfg.Name, cfg.Port = name, hooks.NewPort(port, port, port.Dial).(*gossip.Port)
	if e.config.DefaultFolders {
		place := statehome.Folder{Path: filepath.Join(folder, defaultFolder), Storage: statehome.Local}
		ctx = statehome.WithOwner(ctx, statehome.Owner{Find: func(string, string) statehome.Folder { return place }})
	}
	cluster, err := gossip.Join(ctx, cfg)
	if err != nil {
		if ctx.Err() == nil {
			panic(err) // the story has an invalid name, or the disk has failed
		}
		n.end(launched, false)
		return nil, nil
	}

	e.recordChange(machine, launched)
	n.Cluster, n.start = cluster, time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.nodes = append(e.nodes, n)
	return n, func() { n.end(now(), true) }
}

// recordChange records that a node has just finished joining or ending.
func (e *embedded) recordChange(machine int, since time.Duration) {
	e.recorder.record(func(j *Journal) { j.NodeChanges = append(j.NodeChanges, NodeChange{Span{since, now()}, machine}) })
}

// configOf returns the settings of the manual, without the key: handshakes would take most of the time.
func (e *embedded) configOf(machine int, folder string) gossip.Config {
	cfg := gossip.Config{Bind: firstPort(machine).String(), Logger: suite.Logger()}
	for other := range machineCount {
		cfg.Join = append(cfg.Join, firstPort(other).String())
	}
	if !e.config.NoPorts {
		cfg.Ports = portsPerHost
	}
	if !e.config.NoQuorum {
		cfg.Quorum = quorum
	}
	if !e.config.NoFolders && !e.config.DefaultFolders {
		cfg.State = folder
	}
	return cfg
}

func (*embedded) sharesNames() bool { return true }

// steadyNodes returns one node of each machine that has one: a node whose process does not give up.
func (e *embedded) steadyNodes() []*embeddedNode {
	e.mu.Lock()
	defer e.mu.Unlock()
	return filter(e.nodes, func(n *embeddedNode) bool { return n.isIdle || e.config.NoPorts })
}

// operator waits for a node on any machine, as the command asks any.
func (e *embedded) operator() (highlander.Cluster, func()) {
	for ; ; time.Sleep(startInterval) {
		if steady := e.steadyNodes(); len(steady) > 0 {
			return steady[rand.N(len(steady))], func() {}
		}
	}
}

func (e *embedded) close() {
	for _, stop := range e.stopIdle {
		stop()
	}
	e.idling.Wait()
	time.Sleep(time.Minute) // memberlist does not wait for its goroutines
}

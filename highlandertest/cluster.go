package highlandertest

import (
	"highlander"
	"highlander/internal/inmemory"
)

// Cluster is a cluster in memory. It decides as the embedded cluster does,
// at once and always the same way: nodes that reach each other
// have one holder per id, first come, first served; a side that is cut off gets
// a holder of its own if somebody there asks for it; when sides meet again, the
// holder from the larger one stays. All methods may be called concurrently.
//
// Each side of a partition has its own checkpoints and history; when sides meet, those
// of the holder that stays win. Unlike in the embedded cluster, they outlast all nodes.
type Cluster struct {
	inner *inmemory.Cluster
}

// New returns a cluster without nodes.
func New() *Cluster {
	return &Cluster{inmemory.New()}
}

// Node returns the node of that name, and starts it if it is not running. A
// node that starts again after Crash or Close is another node, with another
// Cluster.Node: a#1, then a#2.
func (c *Cluster) Node(name string) highlander.Cluster {
	return c.inner.Node(name)
}

// Partition cuts the network into sides, each a list of node names. Nodes that
// are in none of them form one more side together; nodes that start later are
// on the side that names them. It replaces an earlier partition.
func (c *Cluster) Partition(sides ...[]string) {
	c.inner.Partition(sides...)
}

// Heal makes the network whole. Where two nodes hold an id, the one from the side with more
// nodes keeps it, or with equal numbers the one that has had it longer. The lease of the
// other is done with highlander.ErrConflict.
func (c *Cluster) Heal() {
	c.Partition()
}

// Crash ends a node as SIGKILL ends a process, as far as other nodes can see: they
// take over its leases at once. It panics if no such node is running.
//
// The goroutines of the crashed node live on, for Go cannot kill them. Its child
// runs on beside the one that takes over, and its context does not end: do not
// count what that child does after Crash. The test has to end the child: cancel
// the context of its Serve, or close the node. Get the node before Crash, as Node
// starts a new one after it:
//
//	a := c.Node("a")
//	defer a.Close() // the child is told to stop, with highlander.ErrLeaseLost
//	c.Crash("a")
//
// Until then the leases of the node stay as they are, Acquire waits, and Lookup
// and Holders return highlander.ErrClosed. Save and Load wait.
func (c *Cluster) Crash(name string) {
	c.inner.Crash(name)
}

// Freeze stops a node as SIGSTOP stops a process: others give it up and take
// over its ids, of which it learns only in Unfreeze. Until then the node sees nobody
// but itself: its leases stay as they are, and Acquire, Save and Load wait. It panics if no
// such node is running.
func (c *Cluster) Freeze(name string) {
	c.inner.Freeze(name)
}

// Unfreeze wakes a frozen node. Its leases of ids that others hold now, or whose checkpoint others
// have used, are done with highlander.ErrConflict; it keeps the rest. It panics if no such node is running.
func (c *Cluster) Unfreeze(name string) {
	c.inner.Unfreeze(name)
}

// Expire tells the holder of id that its lease is about to run out, as a
// cluster does that cannot reach its server: the lease is done with
// highlander.ErrLeaseLost and Expires is AcquireOptions.StopWithin from now.
// The next in line gets the id at that time, or earlier if the lease is
// released. In a netsplit this applies to the holder on each side. It panics if
// nobody holds id.
func (c *Cluster) Expire(id string) {
	c.inner.Expire(id)
}

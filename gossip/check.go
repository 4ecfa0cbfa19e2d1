package gossip

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/sys/boottime"
)

// check is a running attempt to greet a node that may be gone.
//
// If the node is slow, its kernel accepts the connection, and the check stays open until the
// node answers. One lasting connection does not fill the node's listen queue, as repeated ones
// would, and TCP keep-alives end it if the machine becomes unreachable.
type check struct {
	acceptedAt atomic.Int64  // boottime.Now; zero while no connection is open
	askedAt    time.Duration // when the last connection was opened; only for the check's goroutine

	deadPredecessor string // see coordinator.Node.DeadPredecessor
}

// setAccepted notes whether a connection waits for its answer. c may be nil.
func (c *check) setAccepted(accepted bool) {
	switch {
	case c == nil:
	case accepted:
		c.askedAt = boottime.Now()
		c.acceptedAt.Store(int64(c.askedAt))
	default:
		c.acceptedAt.Store(0)
	}
}

// isAccepted says whether a connection has been open for a while. A proxy in front of a dead
// node accepts connections, too, but closes them at once.
func (c *check) isAccepted(now time.Duration) bool {
	at := time.Duration(c.acceptedAt.Load())
	return at != 0 && now-at >= coordinator.TickEvery
}

// startCheck finds out whether a node is there, unless an earlier check of it still runs.
func (a *agent) startCheck(p coordinator.Peer) {
	if a.checks[p.Name] != nil {
		return
	}
	ck := &check{deadPredecessor: a.node.DeadPredecessor()}
	a.checks[p.Name] = ck

	a.c.running.Go(func() {
		s, err := a.c.reach(p, forChecking, ck)
		if isErrno(err, syscall.ECONNRESET, 10054) { // its port was closed just now
			s, err = a.c.reach(p, forChecking, ck)
		}
		if err == nil {
			_ = s.Close()
		}
		a.c.noteReach(p, err)

		var awaited atomic.Bool // stays false if the node was given up meanwhile
		a.do(func() {
			if a.checks[p.Name] != ck {
				return
			}
			awaited.Store(true)
			delete(a.checks, p.Name) // before meet, which may be slow: without further checks the node would be given up
			if err == nil {
				a.node.CheckAnswered(s.peer.From, s.peer.Clock, ck.askedAt)
			}
			a.noteFailure(p.Name, err)
		})
		if awaited.Load() && err == nil {
			_ = a.c.meet(s.peer) // if this fails, the next check tries again
		}
	})
}

// noteFailure tells the node what an error of Cluster.reach, which may be nil, says about a peer.
func (a *agent) noteFailure(name string, err error) {
	isConfirmed := errors.Is(err, errEnded) || errors.Is(err, errSiblingEnded)
	if isConfirmed || errors.Is(err, errPortRefuses) {
		a.node.Refused(name, isConfirmed)
	}
}

// shuns reports whether this node must not answer the checks of the named node: see coordinator.Node.Shuns.
func (a *agent) shuns(name string) bool {
	var isShunned atomic.Bool
	a.do(func() { isShunned.Store(a.node.Shuns(name)) })
	return isShunned.Load()
}

// noteReach remembers whether a node could be reached. One that only does not answer is slow.
func (c *Cluster) noteReach(p coordinator.Peer, err error) {
	if err == nil || errors.Is(err, errSilent) {
		c.unreached.remove(p.Addr)
	} else {
		c.unreached.add(p)
	}
}

// checkReachBack returns why this node must not answer a node that it has just failed to reach, or nil.
//
// Behind a firewall, a node can still greet the others. The answers would keep its quorum, and its greetings
// would keep it a member. If it is first in line to be the coordinator, all would wait for a coordinator to
// which none can connect.
func (c *Cluster) checkReachBack(p coordinator.Peer) error {
	if c.cfg.Quorum <= 1 || !c.unreached.has(p) {
		return nil
	}
	var hasStream atomic.Bool
	if c.agent.do(func() { hasStream.Store(c.agent.node.HasStreamWith(p.Name)) }); hasStream.Load() {
		return nil
	}

	s, err := c.reach(p, forReaching, nil)
	if c.noteReach(p, err); err != nil {
		return fmt.Errorf("%s cannot reach %s at %s; open that port, TCP and UDP", c.name, p.Name, p.Addr)
	}
	_ = s.Close()
	return nil
}

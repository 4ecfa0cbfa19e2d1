package gossip

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"highlander/gossip/internal/coordinator"
)

// admission orders the first contacts of a node that shares a range of ports:
//
//  1. The node stays apart until another host has connected to its port. If it joined through a
//     sibling, a node of its own host, then a node behind a closed port could hold ids, or be the
//     coordinator, while the other hosts time it out.
//  2. It joins its siblings before it joins another host. Otherwise two hosts with two nodes each
//     could form two clusters, and both would have a quorum of two hosts.
//
// A node stops being apart before it looks for its siblings, so of any two, at least one joins the
// other. It looks in its own range, and for the siblings in other ranges with which it has exchanged a
// greeting. Without a quorum a host may run alone, and a node that finds no other host skips step 1.
type admission struct {
	apart atomic.Bool
	done  chan struct{} // closed after step 2
}

func newAdmission(cfg Config) *admission {
	a := &admission{done: make(chan struct{})}
	if cfg.sharesPorts() {
		a.apart.Store(true)
	} else {
		close(a.done)
	}
	return a
}

func (c *Cluster) isApart() bool { return c.admission.apart.Load() }

// takesGossip reports whether memberlist may introduce other nodes. Gossip that was meant for the
// previous process on this port must not bypass the admission.
func (c *Cluster) takesGossip() bool {
	select {
	case <-c.admission.done:
		return true
	default:
		return len(c.agent.state().members) > 1
	}
}

func (c *Cluster) isSibling(p coordinator.Peer) bool { return c.agent.state().self.SameHost(p) }

func (c *Cluster) isSiblingInOtherRange(p coordinator.Peer) bool {
	index := portOf(p.Addr) - portOf(c.firstOwnAddr())
	return c.isSibling(p) && (index < 0 || index >= c.cfg.Ports)
}

// admit ends step 1 of the admission, and returns after step 2. It may be called again, and concurrently.
func (c *Cluster) admit() {
	if c.admission.apart.CompareAndSwap(true, false) {
		c.search.visitOwnHost()
		c.search.visitSiblings()
		close(c.admission.done)
	}
	select {
	case <-c.admission.done:
	case <-c.ctx.Done():
	case <-time.After(c.visitTimeout()): // step 2 itself calls admit if a port of this host leads to another host
	}
}

// startWithOwnHost admits a node that has found no other host, and needs none.
func (c *Cluster) startWithOwnHost(ctx context.Context) error {
	c.running.Go(c.admit)
	select {
	case <-c.admission.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("gossip: join: still looking for the other nodes of this host: %w", context.Cause(ctx))
	}
}

// greeted advances the admission with the greeting of a node that wants to join.
func (c *Cluster) greeted(g greeting) {
	switch {
	case !c.isSibling(g.From):
		c.admit()
	case c.isApart() && c.isSiblingInOtherRange(g.From):
		c.search.noteSibling(g.From)
		if !g.Apart { // it is about to claim ids, and this node may be its only link to further ranges
			c.search.visitAddr(g.From.Addr, g.From.Name)
		}
	}
}

// mayJoin advances the admission with the answer of a node that has connected back to this node's
// port. It reports whether the two may be in a cluster now.
func (c *Cluster) mayJoin(answer greeting) bool {
	switch {
	case answer.Apart:
		if c.isSiblingInOtherRange(answer.From) {
			c.search.noteSibling(answer.From)
		}
		return false
	case !c.isSibling(answer.From):
		c.admit()
	case !c.isApart():
	case answer.Referral != "":
		c.search.refer(answer.Referral)
	case c.cfg.Quorum <= 1:
		c.admit() // the sibling's cluster has no other host
	}
	return !c.isApart()
}

// referral returns the address of a member on another host, or "". A sibling needs it if its Join
// names no other host that is up. The choice is random, because a member may have died just now.
func (c *Cluster) referral() string {
	s := c.agent.state()
	others := slices.DeleteFunc(slices.Clone(s.members), s.self.SameHost)
	if len(others) == 0 {
		return ""
	}
	return others[rand.N(len(others))].Addr
}

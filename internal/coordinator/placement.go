package coordinator

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/nodename"
)

// This file has the order of who gets an id next, and when a node may be given one by a move.

const (
	// SpreadQuietTime is how long the set of nodes must have been stable before ids are spread.
	SpreadQuietTime = 10 * time.Second

	// maxQuietWait limits how long other nodes that come and go can put off the moves to a node.
	maxQuietWait = 6 * SpreadQuietTime

	// A node whose host has died within flapMemory waits twice as long for each time before ids
	// move to it, up to maxFlaps times.
	flapMemory = time.Hour
	maxFlaps   = 6

	// longestWait keeps the sums of times from overflowing.
	longestWait = 365 * 24 * time.Hour

	never = time.Duration(math.MaxInt64)
)

// next returns the claim that gets the id next, or nil. It skips the claims of peer except and of
// slow peers. If to is not empty, it considers only the claims of the node of that name.
func (n *Node) next(e *entry, to string, except *peer) *claim {
	return n.best(e, func(c *claim) bool { return c.peer != except && (to == "" || nodename.Is(c.peer.Name, to)) })
}

// best returns the first of the eligible claims that wait, or nil.
func (n *Node) best(e *entry, eligible func(*claim) bool) (best *claim) {
	for _, c := range e.claims {
		if c.Token == 0 && !c.peer.slow && eligible(c) && (best == nil || n.isBefore(e, c, best)) {
			best = c
		}
	}
	return best
}

// isBefore reports whether claim a gets the id before b.
func (n *Node) isBefore(e *entry, a, b *claim) bool {
	if moves := a.peer.Name == e.movesTo; moves != (b.peer.Name == e.movesTo) {
		return moves
	}
	if last := n.goesLast(a); last != n.goesLast(b) {
		return !last
	}
	if a.Placement.Priority != b.Placement.Priority {
		return a.Placement.Priority > b.Placement.Priority
	}
	if a.Placement.Spread != b.Placement.Spread { // the load of the other node is not counted
		return a.Placement.Spread
	}
	if a.Placement.Spread && a.peer.expectedLoad() != b.peer.expectedLoad() {
		return a.peer.expectedLoad() < b.peer.expectedLoad()
	}
	return compareAge(a, b) < 0
}

func (n *Node) goesLast(c *claim) bool {
	return c.Placement.GoLastFor > 0 && n.now < n.goesLastUntil(c)
}

func (n *Node) goesLastUntil(c *claim) time.Duration {
	return time.Duration(c.Since-n.offset) + min(c.Placement.GoLastFor, longestWait)
}

// settledAt returns when a claim has waited for d on a node that was there, or longer if its host flaps.
func (n *Node) settledAt(c *claim, d time.Duration) time.Duration {
	return max(n.goesLastUntil(c), c.peer.arrivedAt) + min(d, longestWait)<<c.peer.flaps
}

// preemptsAt returns from when on the holder is asked to make way for c.
func (n *Node) preemptsAt(c, holder *claim) time.Duration {
	if c.Placement.PreemptAfter <= 0 || c.Placement.Priority <= holder.Placement.Priority {
		return never
	}
	return n.settledAt(c, c.Placement.PreemptAfter)
}

// sharesAt returns from when on the id may move from the holder to c, to even out their loads.
func (n *Node) sharesAt(c, holder *claim) time.Duration {
	if !c.Placement.Spread || !holder.Placement.Spread || c.Placement.Priority < holder.Placement.Priority {
		return never
	}
	quietAt := min(n.nodesChangedAt+SpreadQuietTime, c.peer.arrivedAt+maxQuietWait)
	return max(quietAt, n.settledAt(c, SpreadQuietTime))
}

func (c *claim) isFinished() bool { return c.Condition.Reason == highlander.ReasonFinished }

// load returns what the claim adds to the load of its peer.
func (c *claim) load() int {
	if c.Token != 0 && c.Placement.Spread && !c.isFinished() {
		return 1
	}
	return 0
}

// expectedLoad returns the load of a peer once the moves under way are done.
func (p *peer) expectedLoad() int { return p.load + p.movingLoad }

func hostOf(node string) string {
	host, _, _ := strings.Cut(node, "#")
	return host
}

// death is the end of a node that did not leave in good order.
type death struct {
	host string
	at   time.Duration
}

// noteArrival handles a peer that is new, or back after it was gone.
func (n *Node) noteArrival(p *peer) {
	p.arrivedAt = n.now
	p.left = false
	p.flaps = 0
	for _, d := range n.deaths {
		if d.host == hostOf(p.Name) && n.now-d.at < flapMemory {
			p.flaps = min(p.flaps+1, maxFlaps)
		}
	}
	n.nodesChangedAt = n.now
}

// noteDeparture handles a peer that is gone.
func (n *Node) noteDeparture(p *peer) {
	n.deaths = slices.DeleteFunc(n.deaths, func(d death) bool { return n.now-d.at >= flapMemory })
	if !p.left {
		n.deaths = append(n.deaths, death{hostOf(p.Name), n.now})
	}
	n.nodesChangedAt = n.now
}

func byLoad(p, q *peer) int { return cmp.Compare(p.expectedLoad(), q.expectedLoad()) }

package coordinator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"highlander"
)

// setClaims replaces all claims of p.
func (n *Node) setClaims(p *peer, claims []Claim) {
	n.removeAll(p)
	for _, c := range claims {
		n.updateClaim(p, c)
	}
}

// updateClaim puts a claim of p on the list, or removes it if it is over.
func (n *Node) updateClaim(p *peer, c Claim) {
	if old := p.claims[c.Number]; old != nil {
		if c.Over && old.Token != 0 {
			n.noteRelease(old, c.Condition)
		}
		n.removeClaim(old)
		delete(p.claims, c.Number)
	}
	if c.Over {
		return
	}
	e := n.ids[c.ID]
	if e == nil {
		e = &entry{id: c.ID}
		n.ids[c.ID] = e
	}
	added := &claim{Claim: c, peer: p}
	p.claims[c.Number] = added
	e.claims = append(e.claims, added)
	p.load.Add(added.load())
	n.watchPlacement(e, c)
	n.topToken = max(n.topToken, c.Token)
	n.markChanged(e)
}

func (n *Node) updateCondition(p *peer, update Claim) {
	c := p.claims[update.Number]
	if c == nil {
		return
	}
	p.load.Remove(c.load())
	c.Condition = update.Condition
	p.load.Add(c.load())
	if update.Pinned && !c.Pinned {
		c.pins++
	}
	c.Pinned = update.Pinned
	n.markChanged(n.ids[c.ID])
}

// hasCompleteList reports whether this node is the coordinator, knows all leases, and has decided
// about all changes.
func (n *Node) hasCompleteList() bool {
	if !n.members.isCoordinator() || len(n.changed) > 0 {
		return false
	}
	_, complete := n.groups.sizes(&n.members)
	return complete
}

// decide chooses the holders of all ids that have changed. It does nothing until the list
// is complete.
func (n *Node) decide() {
	sizes, complete := n.groups.sizes(&n.members)
	if !complete {
		return
	}
	if n.groups.hasNewcomers() {
		n.renewTokens(sizes)
	}
	n.retryGrants()
	for i := 0; i < len(n.changed); i++ { // chooseHolder may append
		n.changed[i].changed = false
		n.chooseHolder(n.changed[i], sizes)
	}
	n.changed = n.changed[:0]
	if n.groups.hasNewcomers() {
		n.mergeGroups()
	}
}

func (n *Node) mergeGroups() {
	announcement := n.groups.merge(n.members.peers)
	for _, p := range n.members.peers {
		if p.follower.isConnected() {
			n.send(p.follower.stream, announcement)
		}
	}
}

// chooseHolder leaves an id with one holder. Of several holders it keeps the one from the
// larger group, or else the one with the older lease. A free id goes to who is next.
func (n *Node) chooseHolder(e *entry, sizes map[string]int) {
	// A slow node may have released its lease meanwhile. Its next Hello marks the id as changed.
	if slices.ContainsFunc(e.claims, isUnsettledHolder) {
		return
	}

	var holder *claim
	var lost []*claim
	for _, c := range e.claims {
		switch {
		case c.Token == 0:
		case holder == nil:
			holder = c
		case cmp.Or(sizes[c.peer.group]-sizes[holder.peer.group], cmp.Compare(holder.Won, c.Won), compareAge(holder, c)) > 0:
			holder, lost = c, append(lost, holder)
		default:
			lost = append(lost, c)
		}
	}
	for _, c := range lost {
		n.noteConflict(c, holder)
		n.removeClaim(c)
		delete(c.peer.claims, c.Number)
		n.sendClaim(c.peer, Claim{Number: c.Number, Over: true})
	}
	n.applyHistory(e)
	next := n.next(e, "", nil)
	switch {
	case holder == nil && next != nil && !n.mayGrant(next):
		n.deferGrant(e)
	case holder == nil && next != nil:
		e.movesTo, next.Won = "", n.Clock()
		n.grant(next)
	case holder != nil && (holder.renew || holder.Token < n.table.topToken(e.id)):
		n.grant(holder)
	case len(e.claims) == 0 && !e.changed:
		delete(n.ids, e.id)
	}
	n.updateRecord(e.id)
	n.applyHistory(e) // for the new holder, and a death that has just been noted
}

// grantsNothing reports whether the side of this node may begin no lease at all.
func (n *Node) grantsNothing() bool {
	return n.absences.isSmallerSide(n.clock.now) || !n.quorum.isReached()
}

// mayGrant reports whether the claim next may get a free id now.
func (n *Node) mayGrant(next *claim) bool {
	return !n.grantsNothing() && n.clock.now >= n.stoppedBy(next)
}

// stoppedBy returns the time by which all missing nodes must have stopped the child of a free id,
// for which next waits. Without a quorum they never stop, and there is nothing to wait for.
func (n *Node) stoppedBy(next *claim) time.Duration {
	if !n.quorum.isRequired() || n.absences.isEmpty() {
		return longAgo
	}
	n.updateRecord(next.ID)
	return n.absences.stoppedBy(n.vacancyFor(next), n.quorum.since)
}

// grant gives a claim a token above all others.
func (n *Node) grant(c *claim) {
	n.topToken = max(n.topToken+1, uint64(n.Clock()), n.table.topToken(c.ID)+1)
	c.peer.load.Remove(c.load())
	c.Token, c.renew = n.topToken, false
	c.peer.load.Add(c.load())
	n.groups.lead()
	r := n.table.get(c.ID)
	inherited := highlander.Condition{Failure: r.Last.Condition.Failure}
	n.sendClaim(c.peer, Claim{Number: c.Number, Token: c.Token, Won: c.Won, Condition: inherited, WasForgotten: r.isForgotten()})
}

// sendClaim tells a peer what the coordinator has decided about its claim.
func (n *Node) sendClaim(p *peer, c Claim) {
	if p == n.members.self {
		n.applyDecision(c)
	} else {
		n.send(p.follower.stream, Message{Claims: []Claim{c}})
	}
}

// AskToMove asks the holder of id to release its lease, if that is still the lease won at the time
// won: so a request may be repeated. Node to gets id next; if to is
// empty, the node that is next in order. refused says why the lease cannot move, or is "".
// Only the coordinator may call AskToMove.
func (n *Node) AskToMove(id string, won int64, to string) (refused string) {
	e := n.ids[id]
	if e == nil || e.holder() == nil {
		return "no node has it"
	}
	holder := e.holder()
	next := n.next(e, to, holder.peer)
	switch {
	case holder.Won != won:
		return ""
	case !holder.peer.follower.claimsKnown:
		return "its holder does not answer"
	case next == nil && to == "":
		return "no other node waits for it"
	case next == nil:
		return "node " + strconv.Quote(to) + " does not wait for it"
	}
	e.movesTo = next.peer.Name
	n.sendClaim(holder.peer, Claim{Number: holder.Number, Move: true})
	return ""
}

// SendNote passes a message to the holder of an id. Call it only when Holders is ok.
func (n *Node) SendNote(id, text string, nonce uint32) error {
	holder := n.holderOf(id)
	if holder == nil {
		return highlander.ErrNotHeld
	}

	note := Note{Claim: holder.Number, Text: text, Nonce: nonce}
	switch p := holder.peer; {
	case p == n.members.self:
		n.ready.Notes = append(n.ready.Notes, note)
	case p.follower.generation != extended:
		return fmt.Errorf("%w: the holder %s runs a release without messages", errors.ErrUnsupported, p.Name)
	case p.follower.isConnected(): // else the holder is slow, and the message is lost
		n.send(p.follower.stream, Message{Notes: []Note{note}})
	}
	return nil
}

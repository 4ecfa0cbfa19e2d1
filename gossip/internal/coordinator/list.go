package coordinator

import (
	"slices"
	"time"
)

// list is the coordinator's copy of the claims of all nodes. Each claim is indexed twice: in the entry of its
// id, and in peer.claims. Adding or removing a claim only marks the entry as changed. Node.decide chooses the
// holder later, because it must wait until all nodes have sent their claims.
type list struct {
	entries  map[string]*entry // by id; an entry that has lost its last claim stays until dropIfUnclaimed
	changed  []*entry          // the entries whose holder must be chosen again
	topToken uint64            // the highest token that this list has granted or seen in a claim

	deferred  []*entry      // free ids whose grant was postponed because of a possible netsplit
	retriedAt time.Duration // when retryDeferred last scanned the deferred ids
}

func newList() list { return list{entries: map[string]*entry{}} }

// entry returns the entry of an id, or nil if the id is not on the list.
func (l *list) entry(id string) *entry { return l.entries[id] }

func (l *list) has(id string) bool { return l.entries[id] != nil }

// holderOf returns the claim that holds an id, or nil if the id is free.
func (l *list) holderOf(id string) *claim { return l.entries[id].holder() }

// holders returns the lease of an id, or all leases if id is empty.
func (l *list) holders(id string, clk clock) (holders []Holder) {
	if id != "" {
		return l.entries[id].appendHolder(nil, clk)
	}
	for _, e := range l.entries {
		holders = e.appendHolder(holders, clk)
	}
	return holders
}

// add puts p's claim c on the list, and returns the entry of its id. The list must not already contain a
// claim of p with the same number.
func (l *list) add(p *peer, c Claim) *entry {
	e := l.entries[c.ID]
	if e == nil {
		e = &entry{id: c.ID}
		l.entries[c.ID] = e
	}
	added := &claim{Claim: c, peer: p}
	e.claims = append(e.claims, added)
	p.claims[c.Number] = added
	p.load.Add(added.load())
	l.topToken = max(l.topToken, c.Token)
	l.markChanged(e)
	return e
}

func (l *list) remove(c *claim) {
	e := l.entries[c.ID]
	e.claims = slices.DeleteFunc(e.claims, func(o *claim) bool { return o == c })
	delete(c.peer.claims, c.Number)
	c.peer.load.Remove(c.load())
	l.markChanged(e)
}

func (l *list) removeAll(p *peer) {
	for _, c := range p.sortedClaims() {
		l.remove(c)
	}
}

// dropIfUnclaimed deletes an entry if it has no claims and is not marked as changed.
func (l *list) dropIfUnclaimed(e *entry) {
	if len(e.claims) == 0 && !e.changed {
		delete(l.entries, e.id)
	}
}

// setCondition applies an element of Message.Conditions. It copies the Condition and Pinned fields to p's
// claim with the same number.
func (l *list) setCondition(p *peer, update Claim) {
	c := p.claims[update.Number]
	if c == nil {
		return
	}
	c.update(func() { c.Condition = update.Condition })
	if update.Pinned && !c.Pinned {
		c.pins++
	}
	c.Pinned = update.Pinned
	l.markChanged(l.entries[c.ID])
}

// noteRelease stores what a holder has sent with the release of its lease c. The caller then removes the claim.
//
// Unlike setCondition, noteRelease need not update peer.load. A Condition changes the load only by saying
// that the child has finished, and a holder has already reported that before it releases the lease.
func (l *list) noteRelease(c *claim, release Claim) {
	c.Condition, c.HeldUntil = release.Condition, release.HeldUntil
}

// grant gives a claim a new token, which turns a waiting claim into a lease. The token is higher than every
// earlier token on the list. It is also higher than recordedToken, the highest token in the id's records, and
// is not lower than the cluster time (rule Token).
func (l *list) grant(c *claim, recordedToken uint64, clk clock) {
	if !c.isLease() {
		c.Won = clk.cluster()
		l.entries[c.ID].movesTo = ""
	}
	l.topToken = max(l.topToken+1, recordedToken+1, uint64(clk.cluster()))
	c.update(func() { c.Token, c.needsNewToken = l.topToken, false })
}

// markForNewToken sets needsNewToken on each lease whose id another coordinator may have granted too, possibly
// with a higher token. groupsMeet is true when a netsplit heals, and all leases are then marked. Otherwise only
// the leases of nodes that have stalled are marked, because those nodes may have been timed out during the
// stall.
func (l *list) markForNewToken(peers []*peer, groupsMeet bool) {
	for _, p := range peers {
		// A node that has stalled is in no group.
		if !groupsMeet && p.group != "" {
			continue
		}
		for _, c := range p.sortedClaims() {
			if c.isLease() {
				c.needsNewToken = true
				l.markChanged(l.entries[c.ID])
			}
		}
	}
}

// noteRecordedToken handles a record of an id that has arrived from another node. token is the highest token now
// recorded for the id. A holder with a lower token needs a new token, or its saves and fenced writes could be
// rejected as outdated. noteRecordedToken then marks the entry as changed, so that Node.decide issues the new
// token.
func (l *list) noteRecordedToken(id string, token uint64) {
	if holder := l.holderOf(id); holder != nil && holder.Token < token {
		l.markChanged(l.entries[id])
	}
}

// reconsider marks the entry of each of p's claims as changed, so that Node.decide examines it again.
func (l *list) reconsider(p *peer) {
	for _, c := range p.sortedClaims() {
		l.markChanged(l.entries[c.ID])
	}
}

func (l *list) markChanged(e *entry) {
	if !e.changed {
		e.changed = true
		l.changed = append(l.changed, e)
	}
}

func (l *list) hasChanges() bool { return len(l.changed) > 0 }

// drainChanged iterates over the changed entries and unmarks them. It includes the entries that
// change during the iteration.
func (l *list) drainChanged(yield func(*entry) bool) {
	done := 0
	for more := true; more && done < len(l.changed); done++ {
		e := l.changed[done]
		e.changed = false
		more = yield(e)
	}
	l.changed = slices.Delete(l.changed, 0, done)
}

// deferGrant postpones the grant of a free id until retryDeferred finds that it is allowed.
func (l *list) deferGrant(e *entry) {
	if !e.deferred {
		e.deferred = true
		l.deferred = append(l.deferred, e)
	}
}

// retryDeferred calls mayGrant with the first claim in line for each deferred id. If the grant is now
// allowed, it marks the id as changed, so that Node.decide grants it. There may be many deferred ids, so
// retryDeferred scans them at most twice per TickEvery.
func (l *list) retryDeferred(clk clock, mayGrant func(next *claim) bool) {
	if len(l.deferred) == 0 || clk.now-l.retriedAt < TickEvery/2 {
		return
	}
	l.retriedAt = clk.now
	l.deferred = slices.DeleteFunc(l.deferred, func(e *entry) bool {
		if next := e.nextIfFree(clk); next != nil {
			if !mayGrant(next) {
				return false
			}
			l.markChanged(e)
		}
		e.deferred = false
		return true
	})
}

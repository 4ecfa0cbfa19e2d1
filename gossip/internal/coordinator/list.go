package coordinator

import (
	"slices"
	"time"

	"highlander"
)

// list is the coordinator's copy of the claims of all nodes. Each claim is both in the entry of its
// id and in peer.claims. A change only marks the entry, because the coordinator cannot choose a
// holder until all nodes have sent their claims.
type list struct {
	entries  map[string]*entry // by id; an entry without claims is always in changed
	changed  []*entry          // the entries whose holder must be chosen again
	topToken uint64            // no claim on this list has had a higher token

	deferred  []*entry      // free ids whose grant has had to wait for a netsplit
	retriedAt time.Duration // when retryDeferred last scanned them
}

func newList() list { return list{entries: map[string]*entry{}} }

// entry returns the entry of an id, or nil.
func (l *list) entry(id string) *entry { return l.entries[id] }

func (l *list) has(id string) bool { return l.entries[id] != nil }

// holderOf returns the holder of an id, or nil.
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

// add adds a claim whose number p does not have on the list, and returns its entry.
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

// dropIfUnclaimed removes an entry that has no claims and awaits no decision.
func (l *list) dropIfUnclaimed(e *entry) {
	if len(e.claims) == 0 && !e.changed {
		delete(l.entries, e.id)
	}
}

// setCondition applies an element of Message.Conditions.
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

// setFinalCondition sets the condition in which a lease was released, just before its removal. The
// load does not change, because a holder reports that its child has finished before it releases.
func (l *list) setFinalCondition(c *claim, condition highlander.Condition) { c.Condition = condition }

// grant begins the lease of a claim, or renews its token. The token is above all earlier tokens of
// the list and above recordedToken, and is at least the cluster time.
func (l *list) grant(c *claim, recordedToken uint64, clk clock) {
	if !c.isLease() {
		c.Won = clk.cluster()
		l.entries[c.ID].movesTo = ""
	}
	l.topToken = max(l.topToken+1, recordedToken+1, uint64(clk.cluster()))
	c.update(func() { c.Token, c.renew = l.topToken, false })
}

// markForRenewal marks the leases that need a higher token. When groups meet, or a node has
// stalled, another coordinator may have granted the same id meanwhile.
func (l *list) markForRenewal(peers []*peer, groupsMeet bool) {
	for _, p := range peers {
		if !groupsMeet && p.group != "" {
			continue
		}
		for _, c := range p.sortedClaims() {
			if c.isLease() {
				c.renew = true
				l.markChanged(l.entries[c.ID])
			}
		}
	}
}

// noteRecordedToken handles a record of an id that has arrived from another node. If it has a higher
// token than the holder, the holder needs a new token, or its saves and fenced writes would lose.
func (l *list) noteRecordedToken(id string, token uint64) {
	if holder := l.holderOf(id); holder != nil && holder.Token < token {
		l.markChanged(l.entries[id])
	}
}

// reconsider marks all ids that p claims as changed.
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

// deferGrant leaves a free id to retryDeferred.
func (l *list) deferGrant(e *entry) {
	if !e.deferred {
		e.deferred = true
		l.deferred = append(l.deferred, e)
	}
}

// retryDeferred marks the deferred ids that may now be granted as changed. There may be many, so it
// scans them only about once a tick.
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

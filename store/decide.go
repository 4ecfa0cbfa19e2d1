package store

import (
	"cmp"
	"slices"
	"time"
)

// idState is what a node knows of an id, with the claims and the lease of this node.
type idState struct {
	stored
	idValue
	name          string        // what users call it
	holderSession *session      // nil for nobody
	heirSession   *session      // nil for nobody
	topToken      uint64        // the highest token seen
	pausedUntil   time.Duration // before that, this node neither takes nor releases the id

	waiting    []*claim // the first one is next
	lease      leaseState
	claim      *claim        // has the lease, or had the last one
	leaseToken uint64        // of the claim's lease; the next token is higher
	leaseEnd   time.Duration // of that lease
	movedToken uint64        // the token of the lease whose holder was last told to move it
}

// leaseState is the state of this node's lease of an id.
type leaseState int

const (
	noLease  leaseState = iota // there was none, its child has returned, or it ran out and another node has the id
	held                       // the child may run
	stopping                   // the child was told to stop, and has not returned
)

// claim is a call of Acquire: it waits for a lease, then has it.
type claim struct {
	id         string
	meta       string
	stopWithin time.Duration
	onMove     func()
	lease      *clusterLease      // nil before it is granted
	granted    chan *clusterLease // receives the lease
}

func (n *node) idState(key string) *idState {
	id := n.ids[key]
	if id == nil {
		id = &idState{stored: n.newStored(key)}
		n.ids[key] = id
	}
	return id
}

// acquire has c wait for a lease of its id.
func (n *node) acquire(c *claim) {
	if n.self == nil {
		n.begin()
	}
	id := n.idState(idKey(c.id))
	id.name = c.id
	id.waiting = append(id.waiting, c)
}

// cancel removes a waiting claim. It returns false if c has got a lease.
func (n *node) cancel(c *claim) bool {
	id := n.idState(idKey(c.id))
	i := slices.Index(id.waiting, c)
	if i >= 0 {
		id.waiting = slices.Delete(id.waiting, i, i+1)
	}
	return i >= 0
}

// returned releases the lease of a claim whose child has returned.
func (n *node) returned(c *claim) {
	if id := n.idState(idKey(c.id)); id.claim == c {
		id.lease = noLease
	}
}

func (n *node) idChanged(id *idState, r record) {
	if r.revision == id.revision {
		return
	}
	if (r.id.Holder != id.Holder || r.id.Token != id.Token) && r.id.Token <= id.topToken {
		// The token did not grow: a person or a fail-over changed the record, and the
		// last holder may not know.
		id.pausedUntil, id.leaseToken = n.now+n.longestTTL, id.topToken
	}
	id.revision, id.idValue, id.changedAt, id.retryAt = r.revision, r.id, n.now, 0
	id.topToken = max(id.topToken, r.id.Token)
	id.name = cmp.Or(r.id.ID, id.name)
	id.holderSession, id.heirSession = n.sessionOrNil(r.id.Holder), n.sessionOrNil(r.id.Heir)
}

func (n *node) sessionOrNil(key string) *session {
	if key == "" {
		return nil
	}
	return n.session(key)
}

// gone reports whether a session is nil, for nobody, or has ended.
func gone(s *session) bool { return s == nil || s.Ended }

// decide decides what to do about an id. The names of the rules are those of
// docs/servers.md.
func (n *node) decide(id *idState) {
	for _, s := range []*session{id.holderSession, id.heirSession} {
		if s != nil {
			s.named = true
		}
	}
	if n.self == nil {
		return
	}
	mine := id.holderSession == n.self
	pausedUntil := max(n.pausedUntil, id.pausedUntil)
	n.updateLease(id, mine)
	switch {
	case n.inFlight(&id.stored): // the watch has yet to tell of the last write
	case id.lease == held && !mine: // Doubt: put back the record that somebody has deleted or set back
		n.write(id, id.changedAt, idValue{Token: n.nextToken(id), Holder: n.self.key, Meta: id.claim.meta})
	case id.lease == held && id.Meta != id.claim.meta: // the record has the meta of another claim, which was the heir
		value := id.idValue
		value.Meta = id.claim.meta
		n.write(id, id.changedAt, value)
	case n.self.revision == "": // nobody else knows this node yet
	case id.revision == "" && len(id.waiting) > 0: // Missing: a missing record does not mean that the id is free, so write it first
		n.write(id, n.turnFor(id, id.changedAt), idValue{Token: 1})
	case !n.due(pausedUntil): // Pause, and Doubt: the holder may still put back its record
	case id.lease != noLease: // Release, but only when the child has returned
	case mine && id.Token <= n.tokenFloor && len(id.waiting) > 0: // Floor: a node that knows no floor has passed the id on
		value := id.idValue
		value.Token = n.nextToken(id)
		n.write(id, id.changedAt, value)
	case mine && id.Token > id.leaseToken && len(id.waiting) > 0: // Begin: this node is the holder with a new token
		n.grant(id)
	case mine: // Release: no child here needs the id
		n.release(id)
	case len(id.waiting) == 0: // nobody here wants the id
	case gone(id.holderSession): // Take: the holder is nobody or has ended
		n.write(id, n.turnFor(id, max(id.changedAt, pausedUntil)), idValue{Token: n.nextToken(id), Holder: n.self.key, Meta: id.waiting[0].meta})
	case gone(id.heirSession): // Heir: there is none yet
		value := id.idValue
		value.Heir, value.HeirMeta = n.self.key, id.waiting[0].meta
		n.write(id, n.turnFor(id, max(id.changedAt, pausedUntil)), value)
	}
}

// updateLease renews the lease of an id as long as the watch shows this node as its
// holder, and tells the holder to stop when the lease is lost. A child that was told to
// stop keeps the id until it has returned, unless the lease has run out and the record
// shows another holder.
func (n *node) updateLease(id *idState, mine bool) {
	switch {
	case id.lease == noLease:
		return
	case id.lease == stopping:
		if !mine && n.due(id.leaseEnd) {
			id.lease = noLease
		}
		return
	}
	if mine && (id.Token > id.leaseToken || id.leaseEnd != n.leasesEnd()) {
		id.leaseToken, id.leaseEnd = max(id.leaseToken, id.Token), n.leasesEnd()
		n.do.renewed = append(n.do.renewed, id)
	}
	if mine && id.Move == id.Token && id.Move != id.movedToken {
		id.movedToken = id.Move
		n.do.moved = append(n.do.moved, id)
	}
	if overtaken := !mine && id.Token > id.leaseToken; overtaken || n.due(id.leaseEnd-id.claim.stopWithin-stopMargin) {
		id.lease = stopping
		n.do.lost = append(n.do.lost, id)
	}
}

// grant begins a lease for the first claim that waits, if there is time for it.
func (n *node) grant(id *idState) {
	first := id.waiting[0]
	minRun := n.ttl / 8 // a child that would be told to stop sooner is not started
	if n.leasesEnd()-n.now < minRun+first.stopWithin+stopMargin {
		return
	}
	id.waiting = id.waiting[1:]
	id.lease, id.claim, id.leaseToken, id.leaseEnd = held, first, id.Token, n.leasesEnd()
	n.wakeAt(n.now + 1) // step again at once, for updateLease and the meta
	n.do.granted = append(n.do.granted, id)
}

// release gives the id to its heir. This node never uses its token again, though the
// record may still show it.
func (n *node) release(id *idState) {
	next := idValue{Token: n.nextToken(id)}
	heir := id.heirSession
	switch {
	case !gone(heir) && n.now < heir.changedAt+n.timeout(heir)/2: // an heir that has missed a renewal may be dead
		next.Holder, next.Meta = heir.key, id.HeirMeta
	case len(id.waiting) > 0:
		next.Holder, next.Meta = n.self.key, id.waiting[0].meta
	}
	id.leaseToken = id.topToken
	n.write(id, id.changedAt, next)
}

// write writes the value of an id.
func (n *node) write(id *idState, at time.Duration, value idValue) {
	if value.Token != id.Token || value.Holder != id.Holder {
		value.Since = n.timeOfDay()
	}
	value.ID = id.name
	n.swap(&id.stored, at, record{id: value})
}

// nextToken returns a token above all others. The time of day keeps tokens growing
// where nobody has seen the last one.
func (n *node) nextToken(id *idState) uint64 {
	return max(id.topToken+1, n.tokenFloor+1, uint64(max(0, n.clockZero.Add(n.now).UnixMilli())))
}

// turnFor returns when this node may write an id that has needed a write since the time from.
func (n *node) turnFor(id *idState, from time.Duration) time.Duration {
	if id.holderSession != nil {
		from = max(from, id.holderSession.changedAt)
	}
	return n.turn(&id.stored, id.heirSession, id.Token, from)
}

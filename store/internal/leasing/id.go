package leasing

import (
	"cmp"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/placement"
)

// idState is what a node knows of an id, with its own claims for it.
type idState struct {
	stored
	idValue
	name   string   // the id as users write it
	holder *session // the session that idValue.Holder names; nil for nobody
	heir   *session // the same for idValue.Heir

	topToken    uint64 // the highest token seen; above Token if the record was set back
	usedToken   uint64 // no lease of this node begins with a token up to this; never above topToken
	returnToken uint64 // the first token after the id was forgotten, if this node has seen that

	pausedUntil  Instant // Doubt: until then, this node neither takes nor releases the id
	waitReported bool    // the driver knows why the id is paused or unreadable

	loadTurn      time.Duration // caches turnByLoad for this revision
	loadTurnKnown bool
	askedToMove   bool // the last write of this node asks the holder to move

	checkpoints [hooks.NumSlots]*checkpoint // nil if there is none, and nobody here has asked for it

	idClaims
	agendaEntry
}

// idClaims has the claims of this node for one id. A claim is in at most one of waiting, lease and
// releasing, and passes through them in that order.
type idClaims struct {
	waiting   []*claim // the first is next
	lease     *claim   // holds the id, or is stopping; nil if there is none
	releasing []*claim // their children have returned, and the record may still show their lease

	ended *endedLease // the last lease, until the record has a higher token
	lost  *endedLease // the last lease that was lost, or ended in an outage, until the history has its end
}

// isWaiting reports whether a claim waits, and no child of the id runs here.
func (q *idClaims) isWaiting() bool { return len(q.waiting) > 0 && q.lease == nil }

func (q *idClaims) dropWaiting() { q.waiting = nil }

// endedLease is what the release of a lease adds to the record.
type endedLease struct {
	token     uint64
	at        Instant
	lostAt    Instant   // zero unless it was lost
	began     time.Time // idValue.Since of the lease
	end       highlander.LeaseEnd
	condition highlander.Condition
	extended  bool // claim.extended
}

// idTable has every id that this node has seen or wanted, by its key. No id is ever removed, so its
// highest token outlasts the loss of its record.
type idTable map[string]*idState

// get returns the id of a key, and adds it if it is unknown.
func (t idTable) get(key string, now Instant) *idState {
	id := t[key]
	if id == nil {
		id = &idState{stored: newStored(key, now), agendaEntry: agendaEntry{deadline: Never, heapIndex: notScheduled}}
		t[key] = id
	}
	return id
}

// getByName is like get, for an id as users write it.
func (t idTable) getByName(name string, now Instant) *idState {
	id := t.get(idKey(name), now)
	id.name = name
	return id
}

// find returns the id of a name, or nil.
func (t idTable) find(name string) *idState { return t[idKey(name)] }

// handleIDChange applies the record of an id. forgot says that it comes with a loss of writes.
func (n *Node) handleIDChange(id *idState, r Record, forgot bool) {
	if r.revision == id.revision {
		return
	}
	if concernsSpread(id.idValue, r.id) {
		n.spreading.noteChange(n.now)
	}
	id.doubt(&r.id, forgot, n.now.Add(n.sessions.longestTTL()))
	id.apply(r, &n.sessions, n.watch.synced, n.now)
	n.agenda.mark(id)
}

// doubt is the rule Doubt. If the next value shows another lease without a higher token, the last
// holder may still run its child, so the id is paused.
func (id *idState) doubt(next *idValue, forgot bool, until Instant) {
	isSameLease := next.Holder == id.Holder && next.Token == id.Token
	if isSameLease || next.Token > id.topToken {
		return
	}
	id.useToken(id.topToken)

	// After a loss of writes, the roll call finds the holder sooner. And if a missing record is created
	// again, its deletion has paused the id already.
	if isCreated := id.revision == "" && next.Token == firstToken; !forgot && !isCreated {
		id.pausedUntil = until
	}
}

// useToken keeps this node from beginning a lease with any token up to the given token.
func (id *idState) useToken(token uint64) { id.usedToken = token }

// apply updates an id from its record, and the sessions that the old and the new record name. synced
// is false for the first records that this node reads.
func (id *idState) apply(r Record, sessions *sessionTable, synced bool, now Instant) {
	// A newer release may rewrite its record often, which must not fill the log.
	staysUnreadable := id.unreadable != nil && r.unreadable != nil
	id.waitReported = id.waitReported && staysUnreadable
	if id.Forgotten {
		id.returnToken = r.id.Token
	}
	if id.ended != nil && r.id.Token > id.ended.token {
		id.ended = nil
	}

	holder, heir := sessions.named(r.id.Holder, now), sessions.named(r.id.Heir, now)
	if holder != nil && synced {
		holder.noteHolding(now)
	}
	id.unlink()
	id.update(r, now)
	id.idValue = r.id
	id.link(holder, heir)

	id.topToken = max(id.topToken, id.Token)
	id.name = cmp.Or(id.ID, id.name)
	id.loadTurnKnown = false
}

// link sets the holder and the heir, and adds the id to both sessions.
func (id *idState) link(holder, heir *session) {
	id.holder, id.heir = holder, heir
	if holder != nil {
		holder.addID(id)
		holder.countHeld(id.HolderRank, +1)
	}
	if heir != nil {
		heir.addID(id)
	}
}

// unlink removes the id from the sessions to which link has added it.
func (id *idState) unlink() {
	if id.holder != nil {
		id.holder.removeID(id)
		id.holder.countHeld(id.HolderRank, -1)
	}
	if id.heir != nil {
		id.heir.removeID(id)
	}
}

func (s *session) addID(id *idState) { s.namedBy[id] = struct{}{} }

func (s *session) removeID(id *idState) { delete(s.namedBy, id) }

// countHeld adds to the number of ids that the session holds with a rank.
func (s *session) countHeld(rank placement.Rank, delta int) {
	s.held += delta
	if rank.IsSpread() {
		s.spreadHeld += delta
	}
}

// noteHolding is called before a record that names the session as its holder is applied.
func (s *session) noteHolding(now Instant) {
	if !s.holdsAny() {
		s.holdingSince = now
	}
}

// named is like get, for a key from the record of an id. It returns nil for "", which means nobody.
func (t *sessionTable) named(key string, now Instant) *session {
	if key == "" {
		return nil
	}
	return t.get(key, now)
}

// namesHolder reports whether the record of an id is intact and names s as its holder.
func (id *idState) namesHolder(s *session) bool { return id.holder == s && id.unreadable == nil }

// isIdle reports whether the record says that its holder runs no child.
func (id *idState) isIdle() bool { return id.Idle.Token != 0 && id.Idle.Token == id.Token }

package leasing

import (
	"cmp"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// idState is what a node knows of an id, with its own claims for it.
type idState struct {
	stored
	idValue
	name         string   // the id as users write it
	holder       *session // nil for nobody
	heir         *session // nil for nobody
	topToken     uint64   // the highest token seen
	usedToken    uint64   // no lease of this node begins with a token up to this one
	returnToken  uint64   // the first token after the id was forgotten, if this node has seen that
	pausedUntil  Instant  // before that, this node neither takes nor releases the id
	waitReported bool     // the driver knows why the id is paused or unreadable

	waiting       []*claim      // the first one is next
	lease         *claim        // holds the id, or is stopping; nil if there is none
	releasing     []*claim      // have returned, and the record may still show their lease
	ended         *endedLease   // the last lease of this node, while the record shows it
	lost          *endedLease   // the last one that it has lost, or ended in an outage, until the history has its end
	loadTurn      time.Duration // caches Node.loadTurn for this revision
	loadTurnKnown bool
	askedToMove   bool // the last write of this node asks the holder to move

	checkpoints [hooks.NumSlots]*checkpoint // nil if there is none, and nobody here has asked for it

	agendaEntry
}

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

func (n *Node) idState(key string) *idState {
	id := n.ids[key]
	if id == nil {
		id = &idState{stored: newStored(key, n.now), agendaEntry: agendaEntry{deadline: Never, heapIndex: notScheduled}}
		n.ids[key] = id
	}
	return id
}

// handleIDChange applies the record of an id. forgot says that it comes with a loss of writes.
func (n *Node) handleIDChange(id *idState, r Record, forgot bool) {
	if r.revision == id.revision {
		return
	}

	// Doubt: the holder has changed and the token has not grown, so the last holder may not know.
	// After a loss of writes, the roll call settles that. Creating a record that was missing raises no
	// new doubt.
	if (r.id.Holder != id.Holder || r.id.Token != id.Token) && r.id.Token <= id.topToken {
		id.usedToken = id.topToken
		if isCreated := id.revision == "" && r.id.Token == firstToken; !forgot && !isCreated {
			id.pausedUntil = n.now.Add(n.sessions.longestTTL())
		}
	}

	id.waitReported = id.waitReported && r.unreadable != nil && id.unreadable != nil // a newer release may rewrite it often
	if concernsSpread(id.idValue, r.id) {
		n.markSpreadChanged()
	}
	if id.Forgotten {
		id.returnToken = r.id.Token
	}
	id.countSpread(-1)
	id.update(r, n.now)
	id.idValue = r.id
	id.loadTurnKnown = false
	id.topToken = max(id.topToken, r.id.Token)
	id.name = cmp.Or(r.id.ID, id.name)
	n.linkSessions(id)
	id.countSpread(+1)
	if id.ended != nil && id.Token > id.ended.token {
		id.ended = nil
	}
	n.agenda.mark(id)
}

// countSpread adds to the number of spread ids that the holder of an id has.
func (id *idState) countSpread(delta int) {
	if id.HolderRank.IsSpread() && id.holder != nil {
		id.holder.spreadHeld += delta
	}
}

// linkSessions sets the holder and the heir of an id to the sessions that its record names.
func (n *Node) linkSessions(id *idState) {
	for _, old := range [...]*session{id.holder, id.heir} {
		if old != nil {
			delete(old.namedBy, id)
		}
	}
	former := id.holder
	id.holder = n.linkSession(id, id.Holder)
	if s := id.holder; s != nil {
		if s.held++; s.held == 1 && n.watch.synced {
			s.holdingSince = n.now
		}
	}
	if former != nil {
		former.held--
	}
	id.heir = n.linkSession(id, id.Heir)
}

func (n *Node) linkSession(id *idState, key string) *session {
	if key == "" {
		return nil
	}
	s := n.sessions.get(key, n.now)
	s.namedBy[id] = struct{}{}
	return s
}

// isNamedHolder reports whether the record of an id is intact and names this node as its holder.
func (n *Node) isNamedHolder(id *idState) bool {
	return id.holder == n.own.current && id.unreadable == nil
}

// isIdle reports whether the record says that its holder runs no child.
func (id *idState) isIdle() bool { return id.Idle.Token != 0 && id.Idle.Token == id.Token }

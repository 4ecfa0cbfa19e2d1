package leasing

import (
	"slices"
	"strings"
	"time"

	"highlander/internal/test/suite"
)

// This file has all that excuses an event from a safety rule. The limits are those under "When the server loses
// writes" in docs/design/server-protocol.md.
var (
	excuseFrozen   = suite.NewExcuse("frozen child")
	excuseRider    = suite.NewExcuse("cut-off rider")
	excuseNewcomer = suite.NewExcuse("newcomer after a loss")
	excuseRestore  = suite.NewExcuse("unnoticed restore")
	excuseEdit     = suite.NewExcuse("unseen edit")
	excuseClock    = suite.NewExcuse("forgotten token")
	excuseNoCopy   = suite.NewExcuse("no copy within reach")
	excuseOldChain = suite.NewExcuse("restored checkpoint")
	excuseUnfenced = suite.NewExcuse("no sign of a fail-over")
)

// loss says how a record has been lost since a node last wrote its newest value.
type loss struct {
	at                          time.Duration // of the first loss
	primary                     int           // the primary before the first loss
	byServer, byRestore, byHand bool          // byRestore implies byServer
}

// noteLoss adds a cause to the loss of a record.
func (w *world) noteLoss(key string, cause loss) {
	l, found := w.losses[key]
	if !found {
		l = loss{at: w.now, primary: w.primary}
	}
	l.byServer, l.byRestore, l.byHand = l.byServer || cause.byServer, l.byRestore || cause.byRestore, l.byHand || cause.byHand
	w.losses[key] = l
}

// excusesLateStop reports whether the child of a claim may be running after the end of its lease, because p was
// frozen when it should have told the child to stop.
func (p *process) excusesLateStop(c *claim, end Instant) bool {
	return excuseFrozen.If(p.wokeAt != 0 && p.clock(p.wokeAt) > stopAt(end, c.StopWithin))
}

// excusesOverlap reports whether p and q may both have a lease of id.
func (w *world) excusesOverlap(id string, p, q *process) bool {
	if w.site != nil {
		isNewcomer := func(p, holder *process) bool {
			return p.host == lateHost && holder.own.count > 1 && holder.link.on == p.link.on
		}
		return excuseUnfenced.If(w.site.split == nil && !w.hasSignOfFailOver()) || excuseNewcomer.If(isNewcomer(p, q) || isNewcomer(q, p))
	}
	ridesAlone := func(p *process) bool {
		l := p.leases[id]
		return l.extended && p.isolatedUntil > l.renewedAt
	}
	if blind := w.blind[id]; min(p.leases[id].token, q.leases[id].token) <= blind.token {
		return blind.excuse.Use()
	}
	return excuseRider.If(ridesAlone(p) || ridesAlone(q))
}

// excusesLowToken reports whether a lease may begin with a token that is not the id's highest.
func (w *world) excusesLowToken(id string, token uint64) bool {
	if w.site != nil { // the two servers do not know each other's tokens, which then come from clocks
		return excuseClock.If(w.site.pioneer != nil)
	}
	blind := w.blind[id]
	return token <= blind.token && blind.excuse.Use()
}

func (w *world) noteToken(id string, token uint64) {
	w.isTokenRepeated = w.isTokenRepeated || slices.Contains(w.tokens[id], token)
	w.tokens[id] = append(w.tokens[id], token)
}

// excusesAfterRepeatedToken reports whether a rule no longer applies because two leases have had the same token, so
// that a checkpoint cannot tell their saves apart. The token itself needs an excuse too. With wrong clocks, a lost
// token is repeated exactly, because a clock that is behind leaves a node to count on from the last token it knows.
func (w *world) excusesAfterRepeatedToken(rule suite.Rule) bool {
	isAboutSaves := rule == ruleLastSave || rule == ruleNoLateSave || rule == ruleFullScan
	return excuseClock.If(w.wrongClocks && w.isTokenRepeated && isAboutSaves)
}

// hasSignOfFailOver reports whether the nodes on the former primary could know of the fail-over when the
// first node reached the new primary. They could if that node announced its move. After an outage, they also
// could if their logins lead to the new primary, or if their logins fail while that node is missing.
func (w *world) hasSignOfFailOver() bool {
	s := w.site
	if s.pioneerProbed {
		return true
	}
	isAfterOutage := s.wakeAt-faultAt > worldTTL/2
	return isAfterOutage && !s.isAnnouncementLost && !slices.ContainsFunc(w.nodes, func(p *process) bool {
		l := p.link
		fails := l.fault != loginWorks && l.faultUntil > s.moveAt
		return l.lag > 0 || fails && (l.fault == loginFull || !s.pioneerIsPeer)
	})
}

// blindTake is the take of an id by a node that could not know of its latest lease.
type blindTake struct {
	token  uint64 // the leases up to this token may overlap, and their tokens may fall
	excuse *suite.Excuse
}

// excuseOfTake returns why p, which takes an id with a token, knows neither of its latest lease nor that the record of that
// lease was lost. It returns nil if p has no such reason.
func (w *world) excuseOfTake(p *process, token uint64, lease Record) *suite.Excuse {
	l := w.losses[lease.key]
	if q := w.ownerOf(lease.id.Holder); q != nil && !w.hasEnded(q, lease) {
		restores := q.hasSeen(lease) && (!l.byHand || hasBegun(q, lease))
		if excuse := w.excuseOfIgnorance(p, l, w.takenAt[lease.key], []*process{q}); excuse != nil || restores {
			return excuse
		}
	}

	// Nobody restores a lease that has ended, that its heir has not seen, or that an edit has removed before it began.
	// Only the time of day then makes the next token higher.
	behind := time.Duration(int64(lease.id.Token-token)) * time.Millisecond
	maxBehind := maxClockOffset + w.now/50 // with the drift
	if w.wrongClocks {
		maxBehind += 2 * wrongClockOffset
	}
	if l != (loss{}) && behind >= 0 && behind <= maxBehind {
		return excuseClock
	}
	return nil
}

// noteSessionWrite is called before p's write r of a session is stored. It notes if p ends a session early because
// the server has lost its last renewal.
func (w *world) noteSessionWrite(p *process, r Record) {
	q := w.ownerOf(r.key)
	if q == p {
		delete(w.losses, r.key)
	}
	l, isLost := w.losses[r.key]
	if q == nil || !isLost || !r.session.Ended {
		return
	}
	excuse := w.excuseOfIgnorance(p, l, l.at, []*process{q})
	for id, lease := range q.leases {
		if excuse != nil && q.has(id, w.now) && lease.token > w.blind[id].token {
			w.blind[id] = blindTake{lease.token, excuse}
		}
	}
}

func (p *process) hasSeen(lease Record) bool {
	return p.seen[lease.key+lease.id.Holder] >= lease.id.Token
}

// hasEnded reports whether the lease that a record gives to p is over. It may not have begun yet.
func (w *world) hasEnded(p *process, lease Record) bool {
	return p.gone || hasBegun(p, lease) && !p.has(strings.TrimPrefix(lease.key, idPrefix), w.now)
}

func hasBegun(p *process, lease Record) bool {
	l := p.leases[strings.TrimPrefix(lease.key, idPrefix)]
	return l != nil && l.claim.token >= lease.id.Token
}

// excuseOfIgnorance returns why p has not waited for one of the nodes that could restore a lost record.
func (w *world) excuseOfIgnorance(p *process, l loss, writtenAt time.Duration, restorers []*process) *suite.Excuse {
	isKnown := func(q *process) bool { return p.knewKey[q.own.current.key] }
	isPrompt := func(q *process) bool { return !q.watchHangs && q.hinderedUntil < l.at+watchPause/2 }
	switch {
	case l.byServer && (p.first > l.primary || !slices.ContainsFunc(restorers, isKnown)):
		return excuseNewcomer
	case l.byRestore && p.sawSetBackOn != w.primary:
		return excuseRestore
	case l.byHand && (w.now-writtenAt < 2*p.poll || !slices.ContainsFunc(restorers, isPrompt)):
		return excuseEdit
	}
	return nil
}

// excuseOfFence returns why p, which fences a checkpoint, may keep data that is older than the save s. It returns
// nil if p has seen that save, or should have waited for a node that has.
func (w *world) excuseOfFence(p *process, key string, s save) *suite.Excuse {
	l, isLost := w.losses[key]
	if !isLost || !p.savesSeen[key].isBefore(s) {
		return nil
	}
	copies := slices.DeleteFunc(slices.Clone(w.nodes), func(q *process) bool { return q.dead || !q.HasSession() || q.savesSeen[key].isBefore(s) })

	// A roll call waits for a silent node only for a TTL.
	isPrompt := func(q *process) bool { return q.hinderedUntil < l.at+q.config.TTL/2 }
	if !slices.ContainsFunc(copies, isPrompt) {
		return excuseNoCopy
	}

	// An edit causes no roll call, and a resting node waits up to TTL/8 for its turn to restore the record.
	if l.byHand && w.now-l.at < watchPause+worldTTL/8 {
		return excuseEdit
	}
	return w.excuseOfIgnorance(p, l, l.at, copies)
}

// noteSupersededSave excuses the loss of a confirmed save if the id was taken from its lease with an excuse.
func (w *world) noteSupersededSave(id slotOfID, s save) {
	if blind := w.blind[id.id]; s.token <= blind.token && s.token < w.top[id.id] {
		w.checkpoints.superseded[s] = blind.excuse
	}
}

// excusesOlderData reports whether a lease that began with a token may have loaded the save got, although the save
// want is confirmed.
func (w *world) excusesOlderData(id slotOfID, token uint64, got, want save) bool {
	k := &w.checkpoints
	if blind := w.blind[id.id]; token < want.token && token <= blind.token { // it has not heard of the second holder
		return blind.excuse.Use()
	}
	if k.superseded[want].Use() {
		return true
	}
	if lost := k.lost[id]; !lost.upTo.isBefore(want) {
		return lost.excuse.Use()
	}
	return excuseOldChain.If(got.number != 0 && k.roots[got.number] < k.roots[want.number])
}

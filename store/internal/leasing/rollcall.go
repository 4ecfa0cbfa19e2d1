package leasing

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"highlander/internal/base/release"
)

// firstAnswerInterval is the time between two renewals at the start of a roll call.
const firstAnswerInterval = 200 * time.Millisecond

// rollCall is the wait of this node for the answers of the others.
//
// A server that has lost writes may have lost the record of a lease that is still held. So a node
// that notices such a loss pauses new leases until every other node has answered that its leases and
// checkpoints are on record. A node that stays silent, as releases up to 0.3 do, keeps the pause going
// until its leases have run out.
type rollCall struct {
	until    Instant           // when the pause ends without answers
	awaited  map[string]string // the sessions that have not answered, by key, with the names of their nodes
	renewals map[string]int    // seen since the loss, by the key of the session
	answered map[string]bool   // by the Config.Key of the node
}

// rollCallValue is how a session shows that its node calls the roll.
type rollCallValue struct {
	Until   int64  `json:"until"`             // when the pause ends at the latest, in Unix milliseconds
	Awaits  string `json:"awaits,omitempty"`  // one of the nodes that have not answered
	Session string `json:"session,omitempty"` // the key of that node's session
}

// nodeKey returns the Config.Key of the node that has begun a session.
func nodeKey(sessionKey string) string {
	key := strings.TrimPrefix(sessionKey, SessionPrefix)
	return key[:max(0, strings.LastIndex(key, "-"))]
}

// pause is the time in which no lease begins and no silent session expires: the rules Pause and
// Roll call.
type pause struct {
	ownKey string // Config.Key

	// until is never before rollCall.until. Only a roll call that all have answered brings it forward.
	until    Instant
	rollCall *rollCall // nil unless this node waits for answers
	calledAt Instant   // when this node last saw a roll call begin, on any node
}

func (p *pause) extend(until Instant) { p.until = max(p.until, until) }

// beginRollCall is called before this node applies the records that show a loss, because they may lack
// sessions that it knows. Answers to an earlier call no longer count.
func (p *pause) beginRollCall(sessions *sessionTable, now Instant) {
	call := &rollCall{awaited: map[string]string{}, renewals: map[string]int{}, answered: map[string]bool{p.ownKey: true}}
	if p.rollCall != nil {
		call.until, call.awaited = p.rollCall.until, p.rollCall.awaited
	}
	call.awaitAll(sessions)
	p.rollCall, p.calledAt = call, now
}

// awaitAnswers is called after this node has applied the records that show a loss. They may add
// sessions, and with them a longer TTL.
func (p *pause) awaitAnswers(sessions *sessionTable, now Instant) {
	call := p.rollCall
	call.awaitAll(sessions)
	clear(call.renewals) // the renewals among these records may have been sent before the loss
	call.until = max(call.until, now.Add(sessions.longestTTL()))
	p.extend(call.until)
}

func (n *Node) pauseForRollCall() {
	n.pause.awaitAnswers(&n.sessions, n.now)
	n.ready.Paused = append(n.ready.Paused, Pause{Until: n.pause.until})
	n.agenda.markAll(n.ids)
}

// awaitAll adds every session that may hold a lease.
func (r *rollCall) awaitAll(sessions *sessionTable) {
	for _, s := range sessions.byKey {
		if s.isOnRecord() {
			r.await(s)
		}
	}
}

// await adds a session to those that have to answer. An ended session holds no lease, and a node
// that has closed holds none under any session.
func (r *rollCall) await(s *session) {
	switch {
	case s.Closed:
		r.noteAnswer(s)
	case s.Ended || s.over:
		delete(r.awaited, s.key)
	case !r.answered[nodeKey(s.key)]:
		r.awaited[s.key] = cmp.Or(s.Node, r.awaited[s.key], nodeKey(s.key))
	}
}

func (r *rollCall) noteAnswer(s *session) {
	node := nodeKey(s.key)
	r.answered[node] = true
	maps.DeleteFunc(r.awaited, func(key, _ string) bool { return nodeKey(key) == node })
}

// observe is called when the watch has reported a session, whose last value was before. During this
// node's roll call, it returns the highest token that the session states, and otherwise zero.
func (p *pause) observe(s *session, before sessionValue, isOwn bool, now Instant) (token uint64) {
	if !isOwn && s.RollCall.Until != 0 && s.RollCall.Until != before.RollCall.Until {
		p.calledAt = now
	}
	if p.rollCall == nil || s.revision == "" {
		return 0
	}

	p.rollCall.await(s)
	if !s.Ended && s.Beat > before.Beat {
		p.rollCall.noteRenewal(s)
	}
	return s.Answer
}

// noteRenewal accepts an answer from a session's second renewal on. The first may have been decided
// before the loss. The second needs the revision of the first, so its node has read the records as they
// are now.
func (r *rollCall) noteRenewal(s *session) {
	if r.renewals[s.key]++; r.renewals[s.key] >= 2 && s.Answer != 0 {
		r.noteAnswer(s)
	}
}

// endRollCall ends the roll call, and has the pause end at until.
func (p *pause) endRollCall(until Instant) { p.rollCall, p.until = nil, until }

// finishRollCall ends the roll call when all have answered or its time is up. It returns when to
// look again.
func (n *Node) finishRollCall() Instant {
	switch call := n.pause.rollCall; {
	case call == nil:
		return Never
	case n.now >= call.until:
		n.pause.endRollCall(n.pause.until)
	case len(call.awaited) == 0:
		n.pause.endRollCall(n.watchPauseEnd())
		n.agenda.markAll(n.ids)
	default:
		return call.until
	}
	n.ready.Resumed = true
	return Never
}

// shownRollCall returns what the session of this node has to show of its roll call.
func (p *pause) shownRollCall(clock clock) rollCallValue {
	call := p.rollCall
	if call == nil {
		return rollCallValue{}
	}
	value := rollCallValue{Until: clock.timeOfDayAt(call.until).UnixMilli()}
	if len(call.awaited) > 0 {
		value.Session = slices.Min(slices.Collect(maps.Keys(call.awaited)))
		value.Awaits = call.awaited[value.Session]
	}
	return value
}

// isCalled reports whether any node calls the roll, or the session of this node still says that it does.
func (p *pause) isCalled(sessions *sessionTable) bool {
	for _, s := range sessions.byKey {
		if !s.Ended && s.RollCall.Until != 0 {
			return true
		}
	}
	return p.rollCall != nil
}

// answerInterval returns the time between two renewals during a roll call. It grows, as a dead node
// keeps a call open for a TTL.
func (p *pause) answerInterval(self *session, renewedAt Instant, clock clock) time.Duration {
	if self.RollCall != p.shownRollCall(clock) { // status is out of date until the next renewal
		return firstAnswerInterval
	}
	return max(firstAnswerInterval, renewedAt.Sub(p.calledAt)/4)
}

// answer returns the answer of this node to a roll call: the highest token that it knows, as the
// server may have lost that too. It is zero while a lease or a checkpoint has yet to be restored.
func (n *Node) answer() uint64 {
	top := max(firstToken, n.tokenFloor)
	for _, id := range n.ids {
		if c := id.lease; c != nil && !id.namesHolder(n.own.current) && n.now < n.claims.leaseEnd(c) {
			return 0
		}
		if slices.ContainsFunc(id.checkpoints[:], (*checkpoint).isLost) {
			return 0
		}
		top = max(top, id.topToken)
	}
	return top
}

// answerForDead ends the sessions of dead nodes that a roll call awaits. It returns when to look again.
func (n *Node) answerForDead() Instant {
	next := Never
	for _, answer := range n.deaths.answers(&n.sessions, n.clock) {
		answer.session.markOver()
		next = min(next, n.writeSession(answer.session, writeAt(n.now, answer.ended)))
	}
	return next
}

// proxyAnswer is the record with which a witness answers a roll call for a dead node.
type proxyAnswer struct {
	session *session
	ended   sessionValue
}

// answers returns an answer for each dead node that a roll call awaits, and whose session the server
// has lost. The rule Expire ends the sessions that are still stored.
func (d provedDeaths) answers(sessions *sessionTable, clock clock) (answers []proxyAnswer) {
	for _, caller := range sessions.byKey {
		call := caller.RollCall
		death, isDead := d[call.Awaits]
		if !isDead || caller.Ended || !strings.HasPrefix(call.Session, SessionPrefix) {
			continue
		}
		s := sessions.get(call.Session, clock.now)
		if s.Node != "" || s.Ended || s.unreadable != nil {
			continue
		}

		ended := sessionValue{Node: call.Awaits, TTL: sessions.longestTTL().Milliseconds(), Ended: true, Closed: death.Closed, Format: release.Format}
		ended.noteDeathAt(clock.timeOfDay())
		answers = append(answers, proxyAnswer{s, ended})
	}
	return answers
}

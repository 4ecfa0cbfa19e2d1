package leasing

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"highlander/internal/base/release"
)

// A server that has lost writes may have lost the record of a lease that is still held. So a node
// that notices such a loss pauses new leases, and calls the roll: it waits until every other node
// has answered that its leases and checkpoints are on record. A node that stays silent, as those of releases up
// to 0.3 do, keeps the pause going until its leases have run out.

// firstAnswerInterval is the time between two renewals at the start of a roll call.
const firstAnswerInterval = 200 * time.Millisecond

// rollCall is the wait of this node for the answers of the others.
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

// beginRollCall is called before this node applies the records that show a loss, as those may lack
// sessions that it knows. Answers to an earlier call no longer count.
func (n *Node) beginRollCall() {
	call := &rollCall{awaited: map[string]string{}, renewals: map[string]int{}, answered: map[string]bool{n.config.Key: true}}
	if n.rollCall != nil {
		call.until, call.awaited = n.rollCall.until, n.rollCall.awaited
	}
	n.rollCall = call
	n.calledAt = n.now
	n.awaitKnownSessions()
}

// awaitKnownSessions adds every session that may hold a lease to the roll call.
func (n *Node) awaitKnownSessions() {
	for _, s := range n.sessions {
		if s.revision != "" || len(s.namedBy) > 0 {
			n.rollCall.await(s)
		}
	}
}

// pauseForRollCall is called when this node has applied the records that show a loss.
func (n *Node) pauseForRollCall() {
	n.awaitKnownSessions()
	clear(n.rollCall.renewals) // those among these records may have been sent before the loss
	n.rollCall.until = max(n.rollCall.until, n.now.Add(n.longestTTL))
	n.pausedUntil = max(n.pausedUntil, n.rollCall.until)
	n.ready.Paused = append(n.ready.Paused, Pause{Until: n.pausedUntil})
	n.agenda.markAll(n.ids)
}

// await adds a session to those that have to answer. One that has ended holds no lease, and a node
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

// checkAnswer is called when the watch has reported a session, whose last value was before.
func (n *Node) checkAnswer(s *session, before sessionValue) {
	if s != n.own.current && s.RollCall.Until != 0 && s.RollCall.Until != before.RollCall.Until {
		n.calledAt = n.now
	}

	call := n.rollCall
	if call == nil || s.revision == "" {
		return
	}
	call.await(s)
	n.tokenFloor = max(n.tokenFloor, s.Answer)
	if s.Ended || s.Beat <= before.Beat {
		return
	}

	// The first renewal may have been decided before the loss. The second needs the revision of the
	// first, so its node has read the records as they are now.
	if call.renewals[s.key]++; call.renewals[s.key] >= 2 && s.Answer != 0 {
		call.noteAnswer(s)
	}
}

// finishRollCall ends the roll call when all have answered or its time is up. It returns when to
// look again.
func (n *Node) finishRollCall() Instant {
	call := n.rollCall
	switch {
	case call == nil:
		return Never
	case n.now >= call.until:
	case len(call.awaited) == 0:
		n.pausedUntil = n.now.Add(watchPause + n.longestDelay())
		n.agenda.markAll(n.ids)
	default:
		return call.until
	}
	n.rollCall = nil
	n.ready.Resumed = true
	return Never
}

// ownRollCall returns what the session of this node shows of its roll call.
func (n *Node) ownRollCall() rollCallValue {
	if n.rollCall == nil {
		return rollCallValue{}
	}
	value := rollCallValue{Until: n.timeOfDayAt(n.rollCall.until).UnixMilli()}
	if len(n.rollCall.awaited) > 0 {
		value.Session = slices.Min(slices.Collect(maps.Keys(n.rollCall.awaited)))
		value.Awaits = n.rollCall.awaited[value.Session]
	}
	return value
}

// isCalled reports whether any node calls the roll, or the session of this node still says that it does.
func (n *Node) isCalled() bool {
	for _, s := range n.sessions {
		if !s.Ended && s.RollCall.Until != 0 {
			return true
		}
	}
	return n.rollCall != nil
}

// answerInterval returns the time between two renewals during a roll call. It grows, as a dead node
// keeps a call open for a TTL.
func (n *Node) answerInterval() time.Duration {
	if n.own.current.RollCall != n.ownRollCall() { // status shows it
		return firstAnswerInterval
	}
	return max(firstAnswerInterval, n.validity.renewedAt.Sub(n.calledAt)/4)
}

// answer returns the answer of this node to a roll call: the highest token that it knows, as the
// server may have lost that too. It is zero while a lease or a checkpoint has yet to be restored.
func (n *Node) answer() uint64 {
	top := max(firstToken, n.tokenFloor)
	for _, id := range n.ids {
		if c := id.lease; c != nil && !n.isNamedHolder(id) && n.now < n.leaseEnd(c) {
			return 0
		}
		if slices.ContainsFunc(id.checkpoints[:], (*checkpoint).isLost) {
			return 0
		}
		top = max(top, id.topToken)
	}
	return top
}

// answerForDead stores an ended session for each node that a roll call awaits, and whose death this
// host has proved. It is for sessions that the server has lost: the rule Expire ends all others. It
// returns when to look again.
func (n *Node) answerForDead() Instant {
	next := Never
	for _, caller := range n.sessions {
		call := caller.RollCall
		death, isDead := n.deaths[call.Awaits]
		if !isDead || caller.Ended || !strings.HasPrefix(call.Session, SessionPrefix) {
			continue
		}
		s := n.session(call.Session)
		if s.Node != "" || s.Ended || s.unreadable != nil {
			continue
		}

		s.over = true
		ended := sessionValue{Node: call.Awaits, TTL: n.longestTTL.Milliseconds(), Ended: true, Closed: death.Closed, Format: release.Format}
		ended.noteDeathAt(n.timeOfDay())
		at, _ := n.write(&s.stored, n.now, Record{session: ended})
		next = min(next, at)
	}
	return next
}

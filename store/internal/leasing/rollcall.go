package leasing

import (
	"cmp"
	"maps"
)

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

// noteRenewal accepts an answer from a session's second renewal on. The first may have been decided
// before the loss. The second needs the revision of the first, so its node has read the records as they
// are now.
func (r *rollCall) noteRenewal(s *session) {
	if r.renewals[s.key]++; r.renewals[s.key] >= 2 && s.Answer != 0 {
		r.noteAnswer(s)
	}
}

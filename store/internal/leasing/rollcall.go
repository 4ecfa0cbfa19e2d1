package leasing

import (
	"cmp"
	"slices"
)

// rollCall is the wait of this node for the answers of the others.
//
// A server that has lost writes may have lost the record of a lease that is still held. So a node
// that notices such a loss pauses new leases until every other node has answered that its leases and
// checkpoints are on record. A node that stays silent, as releases up to 0.3 do, keeps the pause going
// until its leases have run out.
type rollCall struct {
	until    Instant          // when the pause ends without answers
	awaited  []awaitedSession // sorted, so that the sessions of a node are adjacent
	renewals map[string]int   // seen since the loss, by the key of the session
	answered map[string]bool  // by the Config.Key of the node
}

// awaitedSession is a session that has not answered.
type awaitedSession struct {
	nodeKey, key string
	node         string // its name, for status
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
	node := nodeKey(s.key)
	i, isAwaited := r.find(node, s.key)
	switch {
	case s.Closed:
		r.noteAnswer(s)
	case s.Ended || s.defunct:
		if isAwaited {
			r.awaited = slices.Delete(r.awaited, i, i+1)
		}
	case isAwaited:
		r.awaited[i].node = cmp.Or(s.Node, r.awaited[i].node)
	case !r.answered[node]:
		r.awaited = slices.Insert(r.awaited, i, awaitedSession{nodeKey: node, key: s.key, node: cmp.Or(s.Node, node)})
	}
}

// find returns where a session is in awaited, or where it would be inserted.
func (r *rollCall) find(nodeKey, key string) (index int, found bool) {
	return slices.BinarySearchFunc(r.awaited, awaitedSession{nodeKey: nodeKey, key: key}, func(a, b awaitedSession) int {
		return cmp.Or(cmp.Compare(a.nodeKey, b.nodeKey), cmp.Compare(a.key, b.key))
	})
}

func (r *rollCall) noteAnswer(s *session) {
	node := nodeKey(s.key)
	r.answered[node] = true
	for i, _ := r.find(node, ""); i < len(r.awaited) && r.awaited[i].nodeKey == node; {
		r.awaited = slices.Delete(r.awaited, i, i+1)
	}
}

// noteRenewal accepts an answer from a session's second renewal on. The first may have been decided
// before the loss. The second needs the revision of the first, so its node has read the records as they
// are now.
func (r *rollCall) noteRenewal(s *session) {
	if r.renewals[s.key]++; r.renewals[s.key] >= 2 && s.Answer != 0 {
		r.noteAnswer(s)
	}
}

package leasing

import "time"

// followTime is how long a node's probes may lead to its own server after a peer has announced a move, because its
// name for the server may be stale. After that, the node assumes that the peer has gone astray.
const followTime = 2 * time.Minute

// absentees tracks the nodes that may have gone to a new primary without this node (rule Stay together).
type absentees struct {
	// awaited contains, by name, the nodes that were renewing when an outage began, until they have come back. The
	// value is a copy of the node's session at its last renewal, because the record may be deleted.
	awaited map[string]session

	mover   string  // the first node that has announced a move, or ""
	movedAt Instant // when it did so

	isLeftBehind bool // this node runs no child
}

func (a *absentees) await(s *session) {
	if a.awaited == nil {
		a.awaited = map[string]session{}
	}
	a.awaited[s.Node] = *s
}

// noteRenewal records a renewal or the clean end of another node's session. isBack is false if the renewal may have
// waited for the end of the outage. Such a renewal proves nothing, because its node may have left meanwhile.
func (a *absentees) noteRenewal(s *session, isBack bool, now Instant) {
	if _, isAwaited := a.awaited[s.Node]; isBack || s.Closed || s.announcesRest() {
		delete(a.awaited, s.Node)
	} else if isAwaited {
		a.await(s)
	}

	switch {
	case s.Moving && !a.mustFollow():
		a.mover, a.movedAt = s.Node, now
	case !s.Moving && s.Node == a.mover:
		a.mover = ""
	}
}

func (a *absentees) mustFollow() bool { return a.mover != "" }

// confirm records that a probe has reached this node's own server.
func (a *absentees) confirm(now Instant) {
	if now.Sub(a.movedAt) >= followTime {
		a.mover = ""
	}
}

func (a *absentees) stopAwaiting() { a.awaited = nil }

// noteNewServer forgets the nodes of the previous server. A roll call waits for them.
func (a *absentees) noteNewServer() { *a = absentees{isLeftBehind: a.isLeftBehind} }

// setLeftBehind reports whether the verdict has changed.
func (a *absentees) setLeftBehind(isLeftBehind bool) (changed bool) {
	changed, a.isLeftBehind = isLeftBehind != a.isLeftBehind, isLeftBehind
	return changed
}

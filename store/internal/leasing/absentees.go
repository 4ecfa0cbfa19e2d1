package leasing

import "time"

// followTime is how long a node tries to follow a peer that has announced a move. The node's probes may keep
// reaching its own server for a while, because the server's name may still resolve to the old address. If
// they still do after followTime, the node assumes that the peer has moved to the wrong server.
const followTime = 2 * time.Minute

// absentees tracks the nodes that may have gone to a new primary without this node (rule Stay together).
type absentees struct {
	// awaited maps the name of each node that was renewing when an outage began to its session, until that
	// node has come back. The session is a copy from the node's last renewal, because the record may be
	// deleted.
	awaited map[string]session

	mover   string  // the first node that has announced a move, or ""
	movedAt Instant // when it did so

	isLeftBehind bool // this node must run no child: see Node.leftBehindAt
}

func (a *absentees) await(s *session) {
	if a.awaited == nil {
		a.awaited = map[string]session{}
	}
	a.awaited[s.Node] = *s
}

// noteRenewal records a renewal or the clean end of another node's session. isBack is false if the renewal
// may have been sent during the outage and stored only afterwards. Such a renewal does not prove that its
// node is back, because the node may have left for a new primary meanwhile.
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

// setLeftBehind sets a.isLeftBehind, and reports whether the value has changed.
func (a *absentees) setLeftBehind(isLeftBehind bool) (changed bool) {
	changed, a.isLeftBehind = isLeftBehind != a.isLeftBehind, isLeftBehind
	return changed
}

package leasing

import (
	"maps"
	"time"
)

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

	// movers maps the name of each node that has announced a move to the time of that announcement, until
	// that node has come back. A stale name may lead one of them back while the others stay away. If it has
	// led this node back, the peers that stay away are movers too.
	movers map[string]Instant

	togetherAt Instant // when this node sent the last renewal that was confirmed while there was no mover

	// A mover may come back with a child that has begun on the other server. By settledAt, it has stored that
	// lease here, or stopped the child.
	settledAt Instant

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

	switch _, isMover := a.movers[s.Node]; {
	case s.Moving && !isMover:
		a.follow(s.Node, now)
	case !s.Moving && isMover:
		delete(a.movers, s.Node)
		a.settledAt = max(a.settledAt, now.Add(time.Duration(s.TTL)*time.Millisecond/2))
	}
}

func (a *absentees) noteOwnRenewal(sentAt Instant) {
	if !a.mustFollow() {
		a.togetherAt = sentAt
	}
}

func (a *absentees) follow(node string, movedAt Instant) {
	if a.movers == nil {
		a.movers = map[string]Instant{}
	}
	a.movers[node] = movedAt
}

func (a *absentees) mustFollow() bool { return len(a.movers) > 0 }

// movedAt returns the time of the earliest announcement that this node must follow, or Never.
func (a *absentees) movedAt() Instant {
	first := Never
	for _, at := range a.movers {
		first = min(first, at)
	}
	return first
}

// confirm records that a probe has reached this node's own server.
func (a *absentees) confirm(now Instant) {
	maps.DeleteFunc(a.movers, func(_ string, at Instant) bool { return now.Sub(at) >= followTime })
}

func (a *absentees) stopAwaiting() { a.awaited = nil }

// noteNewServer forgets the nodes of the previous server. A roll call waits for them.
func (a *absentees) noteNewServer() { a.awaited, a.movers, a.settledAt = nil, nil, 0 }

// setLeftBehind sets a.isLeftBehind, and reports whether the value has changed.
func (a *absentees) setLeftBehind(isLeftBehind bool) (changed bool) {
	changed, a.isLeftBehind = isLeftBehind != a.isLeftBehind, isLeftBehind
	return changed
}

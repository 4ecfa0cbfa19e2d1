package leasing

// The methods in this file stop this node's children if its peers may have moved to a new primary without it
// (rules Stay together and Fence).

// noteFailure records that a request has failed or timed out. At the start of an outage, it notes which peers must
// come back from it.
func (n *Node) noteFailure() {
	if !n.HasSession() || n.location.server == "" && n.watch.synced {
		return
	}
	if !n.outage.isOn {
		for _, s := range n.sessions.relevant() {
			// Skip a peer that was already missing before the outage. The outage may have begun up to one
			// watch timeout before this first failure.
			if n.isPeer(s) && s.isLive() && n.now < n.missingAt(s).Add(n.watch.timeout) {
				n.absentees.await(s)
			}
		}
	}
	n.outage.noteFailure(n.now)
}

// peersMissingFrom returns the live peers that do not work on the server of a snapshot: it lacks their last
// renewal, or says that they have moved. Call it before the snapshot is applied.
func (n *Node) peersMissingFrom(snapshot []Record) (names []string) {
	for _, r := range snapshot {
		if s := n.sessions.byKey[r.key]; s != nil && n.isPeer(s) && s.isLive() && (r.session.Beat < s.Beat || r.session.Moving) {
			names = append(names, s.Node)
		}
	}
	return names
}

// noteServer records the server of a snapshot.
//
// On a former primary this node's renewals succeed, while its session on the new primary expires. So it follows the
// peers that are elsewhere, as if they had announced a move at its last renewal among them.
func (n *Node) noteServer(snapshot Changes, elsewhere []string) {
	ownBeat, newestBeat := beatsOf(snapshot.Records, func(key string) bool { return nodeKey(key) == n.config.Key })
	arrival := n.location.noteSnapshot(snapshot.Server, ownBeat, newestBeat, n.clock)
	if arrival != sameServer {
		n.absentees.noteNewServer()
	}
	if arrival == formerPrimary {
		for _, name := range elsewhere {
			n.absentees.follow(name, max(n.absentees.togetherAt, n.now.Add(-n.config.TTL/2)))
		}
	}
}

// notePeerRenewal is called when the Beat of another session rises: at a renewal, or when the session ends.
func (n *Node) notePeerRenewal(s *session) {
	if !n.watch.synced || !n.isPeer(s) || s.Ended && !s.Closed {
		return
	}
	isBack := !n.outage.isOn && n.now >= n.outage.after(writeTimeout(n.config.TTL))
	hadToFollow := n.absentees.mustFollow()
	if n.absentees.noteRenewal(s, isBack, n.now); n.absentees.mustFollow() != hadToFollow {
		n.agenda.markAll(n.ids)
	}
}

func (n *Node) isPeer(s *session) bool { return s.Node != "" && s.Node != n.config.Name && !s.defunct }

// missingAt returns when another node counts as missing, unless it renews first. This node's own outage does not
// count towards that silence.
func (n *Node) missingAt(s *session) Instant {
	silentFrom := max(s.silentFrom(s.changedAt), n.outage.changedAt)
	return silentFrom.Add(idleWatchTimeout(n.sessions.timeout(s)) + n.pace.slowLatency())
}

// absentAt returns when the first of the awaited nodes counts as missing. Those are the nodes that were
// renewing before an outage and have not come back yet.
func (n *Node) absentAt() Instant {
	at := Never
	for _, s := range n.absentees.awaited {
		at = min(at, n.missingAt(&s))
	}
	return at
}

// leftBehindAt returns when this node must stop running children, because its peers may be on a new primary
// that it cannot reach. The peers take this node's ids a TTL after they arrive there, and a child needs up to
// half a TTL to stop.
func (n *Node) leftBehindAt() Instant {
	ttl := n.config.TTL
	at := n.isolation.stopAt(ttl)
	if n.absentees.mustFollow() {
		at = min(at, n.absentees.movedAt().Add(ttl/2))
	}

	// A peer's silence counts only if the server has been storing this node's renewals meanwhile.
	absentAt := n.absentAt()
	if n.outage.isOn || n.validity.renewedAt < absentAt && !n.absentees.isLeftBehind {
		return at
	}

	// Without a fail-over, the missing peer would have kept its old connection, as this node has. So this
	// node is left behind if a peer is missing and probes cannot log in to rule out a fail-over.
	loginPatience := idleWatchTimeout(ttl) + intervalPerLatency*n.pace.slowLatency()
	return min(at, max(absentAt, n.prober.failsAt(n.outage.changedAt, loginPatience)))
}

// stayTogether implements rule Stay together. It returns the time of the next check.
func (n *Node) stayTogether() Instant {
	// A resting node seldom writes, so it may not notice the stall that has made the holders leave. It
	// therefore treats their silence as an outage.
	last := n.lastAwake.session
	areHoldersSilent := last != nil && last.isNamed() && n.now >= n.holdersSilentAt()
	if areHoldersSilent && n.IsResting() && n.outage.failedAt < n.lastAwake.at {
		n.noteFailure()
	}

	at := n.leftBehindAt()
	if n.now < at && n.now >= n.outage.after(n.config.TTL+failOverTime) {
		n.absentees.stopAwaiting()
	}
	if n.absentees.setLeftBehind(n.now >= at) {
		n.agenda.markAll(n.ids)
		n.ready.LeftBehind = n.absentees.isLeftBehind && !n.IsResting()
	}
	if n.now >= at {
		return Never // each renewal causes another check
	}
	return at
}

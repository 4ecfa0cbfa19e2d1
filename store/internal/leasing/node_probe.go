package leasing

import "time"

// The methods in this file keep a node from staying on a former primary that still accepts writes (rules Ask,
// Ask first and Stay together). They do nothing unless the driver names the server in Changes.Server.

// HandleProbe applies the result of the probe that Ready has asked for. If it returns true, the driver must keep the
// probe's connection until Ready.Switch.
func (n *Node) HandleProbe(r ProbeResult) (moves bool) {
	if n.prober.awaitedUntil != 0 {
		n.agenda.markAll(n.ids)
	}
	isElsewhere := r.Outcome == ProbeAnswered && n.isElsewhere(r)
	if isElsewhere {
		moves = n.now < n.absentees.followUntil || n.location.mayMoveTo(r.Server, n.now)
	} else if r.Outcome == ProbeAnswered {
		n.location.confirm()
	}

	// An answer from a server that the node does not go to says nothing about its own server.
	n.prober.end(r, r.Outcome < ProbeBusy || isElsewhere && !moves, n.now)
	if !n.prober.hasFailed && n.now >= n.outage.after(failOverTime) {
		n.absentees.stopAwaiting()
	}

	switch {
	case moves && n.isRenewing():
		n.location.beginMove(n.now.Add(n.pace.repeatInterval(true) + n.pace.last))
	case moves:
		n.location.beginMove(n.now)
	}
	return moves
}

// isElsewhere reports whether a probe has reached a server other than this node's.
//
// The names alone cannot tell: members of a group have different names and the same records, and some servers
// have no name. But any server that shares this node's records has its last renewal, and a new primary has not.
// The names decide only if that renewal may be older than the fail-over.
func (n *Node) isElsewhere(r ProbeResult) bool {
	if n.prober.beganAt < n.location.leftAt { // the node has reconnected meanwhile
		return false
	}
	isRecent := n.isRenewing() && n.prober.beganAt >= n.outage.changedAt && n.now.Sub(n.prober.beganAt) < probeInterval(n.config.TTL)
	return r.Session.session.Beat < n.prober.beat || !isRecent && r.Server != n.location.server
}

// isRenewing reports whether this node's last confirmed renewal is at most a few seconds old.
func (n *Node) isRenewing() bool { return n.HasSession() && !n.IsResting() && !n.outage.isOn }

// noteFailure records that a request has failed or timed out.
func (n *Node) noteFailure() {
	if !n.HasSession() || n.location.server == "" && n.watch.synced {
		return
	}
	if !n.outage.isOn {
		for _, s := range n.sessions.relevant() {
			// The failure comes up to a watch's timeout after the outage began.
			if n.isPeer(s) && s.isLive() && n.now < n.missingAt(s).Add(n.watch.timeout) {
				n.absentees.await(s)
			}
		}
	}
	n.outage.noteFailure(n.now)
}

func (n *Node) isPeer(s *session) bool { return s.Node != "" && s.Node != n.config.Name && !s.defunct }

// missingAt returns when another node counts as missing, unless it renews first. This node's own outage does not
// count towards that silence.
func (n *Node) missingAt(s *session) Instant {
	silentFrom := max(s.silentFrom(s.changedAt), n.outage.changedAt)
	return silentFrom.Add(idleWatchTimeout(n.sessions.timeout(s)) + n.pace.slowLatency())
}

// absentAt returns when the first node that was renewing before an outage counts as not having come back.
func (n *Node) absentAt() Instant {
	at := Never
	for _, s := range n.absentees.awaited {
		at = min(at, n.missingAt(&s))
	}
	return at
}

// lookOutAt returns from when this node probes on behalf of the whole cluster: after an outage, and while a peer is
// missing. Only the first node that is not missing does so, because the others follow when it moves. Holders come
// first.
func (n *Node) lookOutAt() Instant {
	self, firstAt, suspectsAt := n.own.current, Instant(0), Never
	if n.now < n.outage.after(failOverTime) {
		suspectsAt = 0
	}
	for _, s := range n.sessions.relevant() {
		switch {
		case !n.isPeer(s) || s.Closed:
		case !s.Ended:
			suspectsAt = min(suspectsAt, n.missingAt(s))
			isAhead := s.holdsAny() && !self.holdsAny() || s.holdsAny() == self.holdsAny() && s.key < self.key
			if s.Probes && isAhead {
				firstAt = max(firstAt, n.missingAt(s))
			}
		case n.sessions.census.peers[s.Node] == 0: // expired, and not back with a new session
			suspectsAt = 0
		}
	}
	return max(firstAt, suspectsAt)
}

// neededProbeAt returns when the next probe is due on which a lease may depend.
func (n *Node) neededProbeAt() Instant {
	p, at := &n.prober, Never
	soon := func(pause time.Duration, news Instant) Instant {
		if p.beganAt < news {
			return news
		}
		return p.nextAt(pause)
	}
	if n.now < p.awaitedUntil {
		at = soon(answerLifetime, n.outage.changedAt)
	}
	if n.now < n.absentees.followUntil {
		at = min(at, soon(probeInterval(n.config.TTL), n.absentees.movedAt.Add(n.loginTurn())))
	}
	if !n.IsResting() {
		at = min(at, max(n.absentAt(), soon(probeInterval(n.config.TTL), n.outage.changedAt)))
	}
	return at
}

// routineProbeAt returns when the next probe is due that is only a precaution.
func (n *Node) routineProbeAt() Instant {
	p, ttl := &n.prober, n.config.TTL
	routineAt := p.nextAt(routineInterval - time.Duration(mix(uint64(p.beganAt))%uint64(routineInterval/6)))

	// A node that is neither holder nor heir in a crowd, or only looks, is in the right place while the holders renew.
	// After a new snapshot they get a moment to come back too.
	silentAt := max(n.lastAwake.at.Add(ttl/2), n.watch.syncedAt.Add(answerLifetime)).Add(n.loginTurn())
	switch last := n.lastAwake.session; {
	case n.now < n.location.doubtUntil:
		return p.nextAt(probeInterval(ttl))
	case n.IsResting() && last != nil && last.isNamed():
		return max(silentAt, p.nextAt(patience(ttl)))
	case n.IsResting() || !n.HasSession():
		return max(silentAt, routineAt)
	case !n.IsHolding() || n.sessions.census.withoutProbes > 0:
		// A node that makes no probes could not follow the holder, and would take over on the former primary.
		routineAt = Never
	}
	return min(routineAt, max(n.lookOutAt(), p.nextAt(probeInterval(ttl))))
}

// loginTurn returns how long this node lets the rest of a crowd log in first (rule Take turns).
func (n *Node) loginTurn() time.Duration {
	if !n.IsResting() {
		return 0
	}
	return time.Duration(mix(n.own.current.hash) % uint64(n.ReconnectWindow()))
}

// probe implements rule Ask: it asks for a probe or a switch of connections if either is due. It returns the time of
// the next check.
func (n *Node) probe() Instant {
	if at := n.location.switchAt; at != 0 {
		if n.now < at && !n.own.current.Moving {
			return at
		}
		n.location.noteSwitch()
		n.ready.Switch = true
	}

	// Without a working watch, the store is logging in anyway.
	if n.location.server == "" || n.location.isMoving || n.prober.isRunning() || !n.watch.isCurrent || n.closing {
		return Never
	}
	neededAt := n.neededProbeAt()
	if at := min(neededAt, n.routineProbeAt()); n.now < at {
		return at
	}

	n.ready.Probe = n.prober.begin(n.own.current, n.now >= neededAt, n.now)
	return max(n.now, n.leftBehindAt()) // the probe may stay unanswered
}

// askFirst implements rule Ask first. It returns until when a new lease must wait, unless a probe answers sooner.
//
// The TTL runs during a stall, so a node whose old connection wakes may find an id free at once. The holder may be
// running its child on a new primary by then.
func (n *Node) askFirst() Instant {
	until := n.outage.after(n.config.TTL)
	switch {
	case n.location.isMoving:
		return Never
	case n.location.server == "" || n.now >= until || n.prober.hasAnswered(n.outage.changedAt, n.now):
		return n.now
	}
	n.prober.await(until)
	return until
}

// leftBehindAt returns from when this node must run no child, because its peers may be on a new primary that it
// cannot reach. They take its ids there a TTL after their arrival, and the child needs up to half a TTL to stop.
func (n *Node) leftBehindAt() Instant {
	at, ttl := Never, n.config.TTL
	if n.location.isMoving {
		return at
	}
	if n.now < n.absentees.followUntil {
		at = n.absentees.movedAt.Add(ttl / 2)
	}
	if n.outage.isOn { // no peer can come back yet
		return at
	}

	// Without a fail-over, the peers would have gone on with their old connections too.
	loginPatience := idleWatchTimeout(ttl) + intervalPerLatency*n.pace.slowLatency()
	return min(at, max(n.absentAt(), n.prober.failsAt(n.outage.changedAt, loginPatience)))
}

// stayTogether implements rule Stay together. It returns the time of the next check.
func (n *Node) stayTogether() Instant {
	at := n.leftBehindAt()
	if n.absentees.setLeftBehind(n.now >= at) {
		n.agenda.markAll(n.ids)
		n.ready.LeftBehind = n.absentees.isLeftBehind && !n.IsResting()
	}
	if n.now >= at {
		return Never // each renewal causes another check
	}
	return at
}

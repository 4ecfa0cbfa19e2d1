package coordinator

import (
	"cmp"
	"time"
)

// detector is the failure detector. It decides which peers this node checks, which are slow, and
// which have timed out.
//
// A peer is slow if its machine accepts connections while its process does not answer. Its children
// may still run, so it gets its patience instead of the usual time-out. This node may be the slow
// one, too: while it is starved, the silence of a peer proves little.
type detector struct {
	timeout   time.Duration // see PeerTimeout
	patience  time.Duration // Peer.Patience of this node
	starvedAt time.Duration // when this process was last starved, or woke from a stall
}

// contact is the detector's state for one peer.
type contact struct {
	// The starts of the two time-outs. Each is reset in every turn in which nothing is due.
	heardAt        time.Duration // for an answer
	claimsDueSince time.Duration // for the claims

	// The last signs of life.
	answeredAt    time.Duration // an answer to a ping or a greeting, or a greeting
	acceptedAt    time.Duration // a check that its machine has accepted was still open
	connectedAt   time.Duration // its machine has accepted a new connection
	lastMessageAt time.Duration // a message on a stream; zero if there was none

	// The last probes.
	checkedAt time.Duration // zero if the next check need not wait
	pingedAt  time.Duration
	dialedAt  time.Duration // for connectedAt

	slow         bool
	slowReported bool          // in Ready, since it became slow; implies slow
	slowAt       time.Duration // when it was last slow
}

func newContact(now time.Duration) contact {
	return contact{
		heardAt: now, claimsDueSince: now,
		answeredAt: longAgo, acceptedAt: longAgo, connectedAt: longAgo, pingedAt: longAgo, dialedAt: longAgo, slowAt: longAgo,
	}
}

func (c *contact) resetAnswerTimer(now time.Duration) { c.heardAt = now }

func (c *contact) resetClaimsTimer(now time.Duration) { c.claimsDueSince = now }

func (c *contact) resetCheckTimer() { c.checkedAt = 0 }

func (c *contact) noteAnswer(now time.Duration) { c.answeredAt = now }

func (c *contact) noteAccepted(now time.Duration) { c.acceptedAt = now }

func (c *contact) noteConnected(at time.Duration) { c.connectedAt = max(c.connectedAt, at) }

func (c *contact) noteMessage(now time.Duration) { c.lastMessageAt, c.heardAt = now, now }

// tryCheck reports whether a check may start now, which is once a tick, and notes the start.
func (c *contact) tryCheck(now time.Duration) bool {
	if c.checkedAt != 0 && now-c.checkedAt < TickEvery {
		return false
	}
	c.checkedAt = now
	return true
}

func newDetector(timeout, patience time.Duration) detector {
	return detector{timeout: timeout, patience: patience, starvedAt: longAgo}
}

// mustCheck reports whether this node checks p itself. It leaves most peers to memberlist.
func (d *detector) mustCheck(p *peer, m *members, coordinatorAnswered bool, now time.Duration) bool {
	isUnlisted := p.presence < listed
	switch {
	case p == m.self, p.presence == gone:
		return false
	case p.presence == failed:
		return true
	case m.isCoordinator():
		return isUnlisted || !p.follower.claimsKnown
	case p == m.coordinator:
		return isUnlisted || !coordinatorAnswered
	}
	// memberlist considers a slow node dead, and so never reports it to a node that joins later.
	return isUnlisted && now-p.since > d.timeout
}

// probe decides how a node with a quorum keeps in contact with p. It pings p twice a second. If no
// answer comes, it also checks p: unlike a ping, a check finds a slow node, and a node that is only
// reachable through a third node.
func (d *detector) probe(p *peer, now time.Duration) (ping, check bool) {
	silence := now - p.contact.answeredAt
	ping = silence >= d.timeout/8 && now-p.contact.pingedAt >= d.timeout/16
	if ping {
		p.contact.pingedAt = now
	}
	return ping, silence > d.timeout/4
}

// tryConnect reports whether a node with a quorum should connect to the slow peer p now, and notes the
// attempt. The open check proves no contact, because it outlasts a netsplit by seconds. Each connection
// stays in the listen queue of p, so there is one a second, and only while its whole host is silent.
func (d *detector) tryConnect(p *peer, host siblings, now time.Duration) bool {
	if !d.isAccepting(p, now) || now-max(host.reachedAt(), p.contact.dialedAt) < d.timeout/4 {
		return false
	}
	p.contact.dialedAt = now
	return true
}

// updateSlow decides whether p is slow. It returns whether to report p as slow now, and whether p
// has just ceased to be slow.
func (d *detector) updateSlow(p *peer, isChecked bool, now time.Duration) (report, recovered bool) {
	c := &p.contact
	wasSlow := c.slow
	c.slow = isChecked && d.isAccepting(p, now) && now-c.heardAt > d.timeout/4
	if !c.slow {
		c.slowReported = false
		return false, wasSlow
	}

	c.slowAt = now
	if c.slowReported || d.isStarved(now) { // to a starved node, all others look slow
		return false, false
	}
	c.slowReported = true
	return true, false
}

func (d *detector) isAccepting(p *peer, now time.Duration) bool {
	return now-p.contact.acceptedAt <= d.timeout/4
}

func (d *detector) patienceWith(q Peer) time.Duration { return cmp.Or(q.Patience, d.patience) }

// wasSlow reports whether p has been slow within its patience.
func (d *detector) wasSlow(p *peer, now time.Duration) bool {
	return now-p.contact.slowAt <= d.patienceWith(p.Peer)
}

// hasTimedOut reports whether p has taken too long to answer or to send its claims.
func (d *detector) hasTimedOut(p *peer, m *members, now time.Duration) bool {
	answerTimeout := d.timeout / 4
	if p.presence == listed {
		answerTimeout = d.timeout
	}
	claimsTimeout := 5 * d.timeout // a peer may answer and still be unable to open a stream to this node
	patience := d.patienceWith(p.Peer)

	isStarved := d.isStarved(now)
	if isStarved {
		// If memberlist reaches p, and no node has a stream to this node, this node is at fault.
		if p.presence == listed && !m.hasFollowers() {
			return false
		}
		patience = max(patience, d.patience, d.timeout)
	}
	if isStarved || p.contact.slowAt >= p.contact.claimsDueSince {
		claimsTimeout += patience
	}
	if isStarved || d.isAccepting(p, now) {
		answerTimeout = max(answerTimeout, patience-d.earlierSilence(p))
	}
	return now-p.contact.heardAt > answerTimeout || now-p.contact.claimsDueSince > claimsTimeout
}

// earlierSilence returns how long p had been silent when its answer timer started. That is zero
// unless memberlist started the timer by reporting p dead, which takes a probe and a suspicion.
func (d *detector) earlierSilence(p *peer) time.Duration {
	if p.presence == failed && p.contact.heardAt == p.since {
		return 3 * d.timeout / 10
	}
	return 0
}

// streamGrace implements Node.StreamGrace. p is the other end of the stream, or nil if it is unknown.
func (d *detector) streamGrace(p *peer, now time.Duration) (grace time.Duration) {
	if d.isStarved(now) {
		grace = d.patience
	}
	if p != nil && d.wasSlow(p, now) {
		grace = max(grace, d.patienceWith(p.Peer))
	}
	return grace
}

func (d *detector) noteStarved(now time.Duration) { d.starvedAt = now }

func (d *detector) isStarved(now time.Duration) bool { return now-d.starvedAt <= d.timeout }

// stall classifies a pause between two turns of the driver.
type stall int

const (
	noStall    stall = iota
	shortStall       // the other nodes have probably waited for this node
	longStall        // it has exceeded their patience
)

// notePause classifies a pause of this node. No answer could be received during a stall, so it
// extends the time-outs of the peers.
func (d *detector) notePause(pause time.Duration, peers []*peer, now time.Duration) stall {
	tolerated := d.timeout / 4
	if pause <= tolerated {
		return noStall
	}
	d.noteStarved(now)

	if pause >= d.patience {
		for _, p := range peers {
			p.contact.resetAnswerTimer(now)
			p.contact.resetClaimsTimer(now)
		}
		return longStall
	}

	// If the whole pause were excused, a node that keeps stalling would never time out a dead peer.
	excused := pause - tolerated
	for _, p := range peers {
		p.contact.heardAt = min(p.contact.heardAt+excused, now)
		p.contact.claimsDueSince = min(p.contact.claimsDueSince+excused, now)
	}
	return shortStall
}

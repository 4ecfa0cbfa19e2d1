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
	contactAt     time.Duration // anything has arrived from it
	confirmedAt   time.Duration // when this node sent the newest ping or check that it has answered
	acceptedAt    time.Duration // a check that its machine has accepted was still open
	lastMessageAt time.Duration // a message on a stream; zero if there was none

	hungUp bool // see Node.HungUp; until it greets or sends a message again

	// The last probes.
	checkedAt time.Duration // zero if the next check need not wait
	pingedAt  time.Duration

	slow         bool
	slowReported bool          // in Ready, since it became slow; implies slow
	slowAt       time.Duration // when it was last slow
}

func newContact(now time.Duration) contact {
	return contact{
		heardAt: now, claimsDueSince: now,
		contactAt: longAgo, confirmedAt: longAgo, acceptedAt: longAgo, pingedAt: longAgo, slowAt: longAgo,
	}
}

func (c *contact) resetAnswerTimer(now time.Duration) { c.heardAt = now }

func (c *contact) resetClaimsTimer(now time.Duration) { c.claimsDueSince = now }

func (c *contact) resetCheckTimer() { c.checkedAt = 0 }

func (c *contact) noteContact(now time.Duration) { c.contactAt = now }

func (c *contact) noteAnswer(askedAt, now time.Duration) {
	c.contactAt, c.confirmedAt = now, max(c.confirmedAt, askedAt)
}

// inheritAnswer keeps the last answer of a sibling that is gone, as an answer of their host.
func (c *contact) inheritAnswer(sibling *contact) {
	c.confirmedAt = max(c.confirmedAt, sibling.confirmedAt)
}

func (c *contact) noteAccepted(now time.Duration) { c.acceptedAt = now }

// noteHeard notes a greeting or a message.
func (c *contact) noteHeard(now time.Duration) { c.contactAt, c.heardAt, c.hungUp = now, now, false }

func (c *contact) noteMessage(now time.Duration) {
	c.noteHeard(now)
	c.lastMessageAt = now
}

func (c *contact) noteHungUp() { c.hungUp = true }

// tryPing reports whether a ping may be sent now, which is four times a second, and notes it.
func (c *contact) tryPing(timeout, now time.Duration) bool {
	if now-c.pingedAt < timeout/16 {
		return false
	}
	c.pingedAt = now
	return true
}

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

// probe decides how a node with a quorum keeps in contact with another host. It pings one node of the
// host twice a second, and the others only if that node is late. The nodes of this host have different
// ranks, which spreads their pings.
//
// A check follows if no ping is answered. Unlike a ping, it reaches a node through a third node, and
// nodes of release 0.5 or earlier answer it.
func (d *detector) probe(host siblings, rank int, now time.Duration) (ping, check []*peer) {
	i := rank % len(host)
	one := host[i : i+1]
	switch silence := now - host.confirmedAt(); {
	case silence > d.timeout/2:
		return host, host
	case silence > d.timeout/4:
		return host, one
	case silence > d.timeout*3/16:
		return host, nil
	case silence >= d.timeout/8:
		return one, nil
	}
	return nil, nil
}

// answerTime returns from when an answer counts for the quorum: from its question, because it may have
// been on its way for long. A starved node sends a ping in one turn and reads the answer in the next,
// seconds later, and would lose its quorum among idle nodes. It counts from the reading, and so may stop
// its children that much too late.
func (d *detector) answerTime(askedAt, now time.Duration) time.Duration {
	if d.isStarved(now) && now-askedAt < d.timeout {
		return now
	}
	return askedAt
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
		// Such a pause can use up the shortest time-out, while the answer waits to be read.
		if pause > tolerated/2 {
			for _, p := range peers {
				p.contact.heardAt = min(p.contact.heardAt+pause/2, now)
			}
		}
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

package leasing

import "time"

// firstAnswerInterval is the renewal interval at the start of a roll call. Nodes answer a roll call in their
// renewals, so a short interval ends the roll call sooner.
const firstAnswerInterval = 200 * time.Millisecond

// pause tracks the period in which this node does not begin leases or expire silent sessions. It implements
// rules Pause and Roll call.
type pause struct {
	ownKey string // this node's Config.Key

	// until is when the pause ends. It is never before rollCall.until. A pause is shortened in only one case:
	// when all nodes have answered a roll call.
	until          Instant
	rollCall       *rollCall // this node's own roll call; nil if it is not waiting for answers
	rollCallSeenAt Instant   // when this node last began a roll call or saw another node announce one
}

func (p *pause) extend(until Instant) { p.until = max(p.until, until) }

// beginRollCall starts a roll call, and discards the answers to any earlier roll call. It is called when the
// watch reports records which show that the server may have lost writes. Call it before applying those
// records, which can remove sessions that the roll call must wait for.
func (p *pause) beginRollCall(sessions *sessionTable, now Instant) {
	call := &rollCall{renewals: map[string]int{}, answered: map[string]bool{p.ownKey: true}}
	if p.rollCall != nil {
		call.until, call.awaited = p.rollCall.until, p.rollCall.awaited
	}
	call.awaitAll(sessions)
	p.rollCall, p.rollCallSeenAt = call, now
}

// awaitAnswers sets the deadline of the roll call that beginRollCall started. Call it after applying the
// records that caused the roll call, because those records can add sessions. The added sessions must answer
// too, and the deadline must cover their TTLs.
func (p *pause) awaitAnswers(sessions *sessionTable, now Instant) {
	call := p.rollCall
	call.awaitAll(sessions)

	// Do not count the renewals in the records that were just applied. They may have been sent before the
	// server lost the writes.
	clear(call.renewals)
	call.until = max(call.until, now.Add(sessions.longestTTL()))
	p.extend(call.until)
}

// observe updates the roll call state when the watch reports that the value of session s has changed from
// before to its current value.
//
// If this node is running a roll call and s contains an answer, observe returns that answer, which is the
// highest token that the answering node knows. Otherwise it returns zero.
func (p *pause) observe(s *session, before sessionValue, isOwn bool, now Instant) (token uint64) {
	if !isOwn && s.RollCall.Until != 0 && s.RollCall.Until != before.RollCall.Until {
		p.rollCallSeenAt = now
	}
	if p.rollCall == nil || s.revision == "" {
		return 0
	}

	p.rollCall.await(s)
	if !s.Ended && s.Beat > before.Beat {
		p.rollCall.noteRenewal(s)
	}
	return s.Answer
}

// endRollCall ends this node's roll call, and sets the end of the pause to until.
func (p *pause) endRollCall(until Instant) { p.rollCall, p.until = nil, until }

// announcedRollCall returns the description of this node's roll call to publish in its session, or the zero
// value if it has no roll call.
func (p *pause) announcedRollCall(clock clock) rollCallValue {
	call := p.rollCall
	if call == nil {
		return rollCallValue{}
	}
	value := rollCallValue{Until: clock.timeOfDayAt(call.until).UnixMilli()}
	if len(call.awaited) > 0 {
		value.Session, value.Awaits = call.awaited[0].key, call.awaited[0].node
	}
	return value
}

// isRollCallActive reports whether any node, including this one, may be running a roll call. If so, this node
// includes an answer in its renewals.
func (p *pause) isRollCallActive(sessions *sessionTable, now Instant) bool {
	// Resting nodes do not announce their roll calls. But a loss of writes makes every node begin a roll
	// call, some later than others. So after any known roll call begins, assume for crowd.answerTime that a
	// resting node is running one too.
	restingMayCall := p.rollCallSeenAt != 0 && now.Sub(p.rollCallSeenAt) < sessions.crowd.answerTime()
	return sessions.census.rollCalls > 0 || p.rollCall != nil || restingMayCall
}

// answerInterval returns the renewal interval during a roll call, for a node that is not resting.
func (p *pause) answerInterval(self *session, renewedAt Instant, clock clock) time.Duration {
	// "highlander status" reads the progress of this node's roll call from the session's record. If the roll
	// call has progressed since the last renewal, renew soon to update the record.
	if self.RollCall != p.announcedRollCall(clock) {
		return firstAnswerInterval
	}
	return p.backoffInterval(renewedAt)
}

// backoffInterval returns the time between two renewals during a roll call, given when the last renewal was
// sent. The interval grows with the age of the roll call. A dead node keeps a roll call open for a whole TTL,
// and fast renewals for that long would load the server.
func (p *pause) backoffInterval(renewedAt Instant) time.Duration {
	return max(firstAnswerInterval, renewedAt.Sub(p.rollCallSeenAt)/4)
}

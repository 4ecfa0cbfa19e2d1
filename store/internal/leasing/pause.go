package leasing

import "time"

// firstAnswerInterval is the time between two renewals at the start of a roll call.
const firstAnswerInterval = 200 * time.Millisecond

// pause is the time in which no lease begins and no silent session expires: the rules Pause and
// Roll call.
type pause struct {
	ownKey string // Config.Key

	// until is never before rollCall.until. Only a roll call that all have answered brings it forward.
	until          Instant
	rollCall       *rollCall // nil unless this node waits for answers
	rollCallSeenAt Instant   // when this node last saw a roll call begin, on any node
}

func (p *pause) extend(until Instant) { p.until = max(p.until, until) }

// beginRollCall is called before this node applies the records that show a loss, because they may lack
// sessions that it knows. Answers to an earlier call no longer count.
func (p *pause) beginRollCall(sessions *sessionTable, now Instant) {
	call := &rollCall{renewals: map[string]int{}, answered: map[string]bool{p.ownKey: true}}
	if p.rollCall != nil {
		call.until, call.awaited = p.rollCall.until, p.rollCall.awaited
	}
	call.awaitAll(sessions)
	p.rollCall, p.rollCallSeenAt = call, now
}

// awaitAnswers is called after this node has applied the records that show a loss. They may add
// sessions, and with them a longer TTL.
func (p *pause) awaitAnswers(sessions *sessionTable, now Instant) {
	call := p.rollCall
	call.awaitAll(sessions)
	clear(call.renewals) // the renewals among these records may have been sent before the loss
	call.until = max(call.until, now.Add(sessions.longestTTL()))
	p.extend(call.until)
}

// observe is called when the watch has reported a session, whose last value was before. During this
// node's roll call, it returns the highest token that the session states, and otherwise zero.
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

// endRollCall ends the roll call, and has the pause end at until.
func (p *pause) endRollCall(until Instant) { p.rollCall, p.until = nil, until }

// announcedRollCall returns what the session of this node has to show of its roll call.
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

// isRollCallActive reports whether any node calls the roll, or the session of this node still says that it does.
func (p *pause) isRollCallActive(sessions *sessionTable, now Instant) bool {
	restingMayCall := p.rollCallSeenAt != 0 && now.Sub(p.rollCallSeenAt) < sessions.crowd.answerTime()
	return sessions.census.rollCalls > 0 || p.rollCall != nil || restingMayCall
}

// answerInterval returns the time between two renewals during a roll call, on a node that is awake.
func (p *pause) answerInterval(self *session, renewedAt Instant, clock clock) time.Duration {
	if self.RollCall != p.announcedRollCall(clock) { // status is out of date until the next renewal
		return firstAnswerInterval
	}
	return p.backoffInterval(renewedAt)
}

// backoffInterval returns the time from a renewal to the next one during a roll call. It grows, as a dead
// node keeps a call open for a TTL.
func (p *pause) backoffInterval(renewedAt Instant) time.Duration {
	return max(firstAnswerInterval, renewedAt.Sub(p.rollCallSeenAt)/4)
}

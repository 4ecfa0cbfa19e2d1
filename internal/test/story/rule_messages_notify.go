package story

import (
	"slices"
	"time"

	"highlander/internal/ops/problems"
)

// The times of docs/reference/messages.md.
const (
	relapseTime = time.Hour

	// callDelay is how late a call of --notify may be: it waits for other jobs, and is repeated once.
	callDelay = messageDelay + 10*time.Second + 5*time.Second
)

// checkCalls is the rule that --notify hears once of each problem of an id, and once of its end.
// The messages of --on-failure and --on-recovery, which have their own rules, say what the problems are.
func (c messagesRule) checkCalls(id string) {
	// Without its quorum, a node tells --notify of an outage, and --on-failure that the id has no holder.
	isOfServer := func(m *Message) bool { return m.isOfOutage() && c.cluster.Kind != Embedded }
	for _, ofServer := range []bool{false, true} {
		isAbout := func(m *Message) bool { return m.ID == id && isOfServer(m) == ofServer }
		calls, messages := filter(c.Calls, isAbout), filter(c.Messages, isAbout)
		c.checkCallsAlternate(calls, messages)
		c.checkNoCallIsLost(calls, messages)
	}
}

func (c messagesRule) checkCallsAlternate(calls, messages []*Message) {
	open := 0
	for i, m := range calls {
		mayRepeat := i > 0 && c.mayBeUnsaved(calls[i-1]) || c.isWithoutRecord(m)
		switch {
		case m.IsRecovery && open > 0:
			open--
		case m.IsRecovery && (i == 0 || !mayRepeat):
			c.failf(m.ID, m.At, "--notify hears of a recovery from %q alone", m.Kind)
		case m.IsRecovery:
		case i > 0 && !calls[i-1].IsRecovery && !mayRepeat && !c.tellsOfNewFailure(m, calls[i-1]) && !isOvertaken(m, calls[i-1]):
			c.failf(m.ID, m.At, "--notify hears of %q again, after %s", m.Kind, clock(calls[i-1].At))
		case len(messages) == 0 || messages[0].At > m.At:
			c.failf(m.ID, m.At, "--notify hears of %q, which --on-failure does not know", m.Kind)
		default:
			open++
		}
	}
}

// isOvertaken reports whether the call m had to be retried, and a call about a later failure was delivered
// first.
func isOvertaken(m, before *Message) bool {
	return m.Retries > 0 && !m.isOfFailure() && before.isOfFailure() && m.Failure.Since.Before(before.Failure.Since)
}

// mayBeUnsaved reports whether a node has died or lost its cluster around a call.
func (c messagesRule) mayBeUnsaved(m *Message) bool {
	around := Span{m.At - callDelay, m.At + noticeTime}
	return m.Process.Killed && around.contains(m.Process.To) || c.outageOf(m.Process, around) != nil
}

// isWithoutRecord reports whether a node may have reported a problem for itself.
func (c messagesRule) isWithoutRecord(m *Message) bool {
	return m.isOfOutage() || m.Kind == problems.NoHolder && c.outageOf(m.Process, Span{m.At - callDelay, m.At}) != nil
}

func (c messagesRule) checkNoCallIsLost(calls, messages []*Message) {
	settled := Span{c.Quiet.To - callDelay, c.Quiet.To}
	if len(messages) == 0 || !c.isWatched(messages[0].ID, settled) {
		return
	}

	isOfID := func(m *Message) bool { return !m.isOfOutage() } // the end of an outage ends no other problem
	for _, m := range messages {
		// A later call is the message itself or its recovery; an earlier one may still stand.
		isHeard := len(calls) > 0 && last(calls).At >= m.At || endsOpen(calls) || endsOpen(filter(calls, isOfID))
		if !m.IsRecovery && !isHeard && m.At < settled.From && !c.mayDieWithItsNode(m) && !c.mayBeFalseAlarm(m) && !c.mayLackReporter(m) {
			c.failf(m.ID, m.At, "--notify never hears of %q", m.Kind)
		}
	}

	if m := last(messages); m.IsRecovery && m.At < settled.From && len(calls) > 0 {
		call := last(calls)
		isHiddenByPause := call.Kind == problems.RunHangs || call.Kind == problems.TickMissed
		mayWait := isRelapse(calls, settled.To) || isHiddenByPause && c.wasAsked(Pause, m.ID, Span{0, m.At})
		// The child may have failed again just as the recovery was sent, too late for the report on which the
		// recovery was based.
		hasFailedAgain := slices.ContainsFunc(messages, func(f *Message) bool { return f.IsImmediate && f.At > m.At-noticeTime })
		if isRecent := settled.contains(call.At); !call.IsRecovery && !mayWait && !hasFailedAgain && !isRecent && !c.mayDieWithItsNode(call) {
			c.failf(m.ID, m.At, "--notify never hears of the recovery from %q", call.Kind)
		}
	}
}

// checkNoFalseAlarm requires that --notify does not hear that a worker has no holder while it runs, and
// hears of no outage afterwards through which the worker has run.
func (c messagesRule) checkNoFalseAlarm(id string) {
	for _, m := range c.Calls {
		claimed := Span{m.Failure.Since.Sub(epoch), m.At}
		sinceDue := Span{claimed.From + reportAfter - time.Second, m.At}
		hasRun := slices.ContainsFunc(c.runs[id], func(r *Run) bool { return r.covers(sinceDue) && !r.LeaseLost })
		switch {
		case m.ID != id || m.IsRecovery || !hasRun || claimed.length() < reportAfter:
		case m.Kind == problems.NoHolder && c.outageOf(m.Process, claimed) != nil:
			c.failf(id, m.At, "--notify hears that it has no holder, but it runs")
		case m.isOfOutage() && c.outageOf(m.Process, Span{m.At - noticeTime, m.At}) == nil && !c.passesOnOutage(m):
			c.failf(id, m.At, "--notify hears of an outage that is over, and in which the work went on")
		}
	}
}

// passesOnOutage reports whether a call is about an outage of the server that another node has just reported.
// That happens if the other node saves its alert when it reconnects: the reporter then finds the alert, and
// makes the call.
func (c messagesRule) passesOnOutage(call *Message) bool {
	return slices.ContainsFunc(c.Messages, func(m *Message) bool {
		o := c.outageOf(m.Process, Span{m.At, m.At})
		isRecent := Span{m.At, m.At + callDelay}.contains(call.At)
		return m.ID == call.ID && m.isOfOutage() && !m.IsRecovery && m.Process != call.Process && isRecent && o != nil && o.Only == nil
	})
}

// mayBeFalseAlarm reports whether the work may have gone on when a node without its cluster sent a message.
func (c messagesRule) mayBeFalseAlarm(m *Message) bool {
	o := c.outageOf(m.Process, Span{m.At, m.At})
	if o == nil || !m.isOfOutage() && m.Kind != problems.NoHolder {
		return false
	}
	return o.Only != nil || o.length() <= max(c.cluster.ttl(), c.longestRideOut(c.childOf(m.ID)))
}

// longestRideOut returns the longest outage that a child may ride out. All leases of a node end together, and
// the node extends them until the child with the longest time to stop is told to stop. Any other child is
// told later, by the difference between the two times.
func (c messagesRule) longestRideOut(child Child) time.Duration {
	longest := c.cluster.timeToStop(child)
	for _, other := range c.children {
		longest = max(longest, c.cluster.timeToStop(other))
	}
	return c.cluster.RideOut + longest - c.cluster.timeToStop(child)
}

// mayDieWithItsNode reports whether no other node may have learned of a message: see docs/caveats.md.
func (c messagesRule) mayDieWithItsNode(m *Message) bool {
	isOfPredecessor := m.IsImmediate && m.Failure.Node != m.Process.Node
	if isOfPredecessor && m.Process.Stopping <= m.At+noticeTime {
		return true
	}
	return c.mayBeUnsaved(m) && (m.IsImmediate || m.Process.Stopping != Never)
}

// mayLackReporter reports whether m is about a failed run or a crash loop that was over while a dead node may
// still have held the reporter lease. The next reporter then finds no problem: see docs/caveats.md.
func (c messagesRule) mayLackReporter(m *Message) bool {
	return c.cluster.isServer() && slices.ContainsFunc(c.Processes, func(p *Process) bool {
		left, ok := c.sessionLeftBy(p, 0)
		hasRecovered := func(r *Run) bool {
			if m.Kind == problems.RunFailed {
				return r.Ending == Returned && r.Tick > c.tickOf(m.Failure.Tick) && left.contains(r.To)
			}
			return m.Kind == problems.CrashLoop && r.From >= m.At && r.covers(Span{left.To - minRecoveryTime, left.To})
		}
		return ok && left.contains(m.At) && slices.ContainsFunc(c.runs[m.ID], hasRecovered)
	})
}

// isRelapse reports whether the recovery from the last call may still wait at t.
func isRelapse(calls []*Message, t time.Duration) bool {
	m := last(calls)
	isOfRuns := m.Kind == problems.RunFailed || m.Kind == problems.RunHangs
	return isOfRuns && t < m.At+relapseTime+callDelay && slices.ContainsFunc(calls, func(m *Message) bool { return m.IsRecovery })
}

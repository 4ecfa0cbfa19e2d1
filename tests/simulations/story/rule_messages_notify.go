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
		isRepeatable := i > 0 && c.mayBeUnsaved(calls[i-1]) || c.mayBeUnsaved(m)
		switch {
		case m.IsRecovery && open > 0:
			open--
		case m.IsRecovery && (i == 0 || !isRepeatable):
			c.failf(m.ID, m.At, "--notify hears of a recovery from %q alone", m.Kind)
		case m.IsRecovery:
		case i > 0 && !calls[i-1].IsRecovery && !isRepeatable && !c.tellsOfNewFailure(m, calls[i-1]):
			c.failf(m.ID, m.At, "--notify hears of %q again, after %s", m.Kind, clock(calls[i-1].At))
		case len(messages) == 0 || messages[0].At > m.At:
			c.failf(m.ID, m.At, "--notify hears of %q, which --on-failure does not know", m.Kind)
		default:
			open++
		}
	}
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
		if !m.IsRecovery && !isHeard && m.At < settled.From && !c.mayBeUnsaved(m) && !c.mayLackReporter(m) {
			c.failf(m.ID, m.At, "--notify never hears of %q", m.Kind)
		}
	}

	if m := last(messages); m.IsRecovery && m.At < settled.From && len(calls) > 0 {
		call := last(calls)
		isHiddenByPause := call.Kind == problems.RunHangs || call.Kind == problems.TickMissed
		isHeldBack := isRelapse(calls, settled.To) || isHiddenByPause && c.wasAsked(Pause, m.ID, Span{0, m.At})
		// The child may have failed again just as the recovery was sent, too late for the report on which the
		// recovery was based.
		hasFailedAgain := slices.ContainsFunc(messages, func(f *Message) bool { return f.IsImmediate && f.At > m.At-noticeTime })
		if isRecent := settled.contains(call.At); !call.IsRecovery && !isHeldBack && !hasFailedAgain && !isRecent && !c.mayBeUnsaved(call) {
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
		case m.isOfOutage() && c.outageOf(m.Process, Span{m.At - noticeTime, m.At}) == nil:
			c.failf(id, m.At, "--notify hears of an outage that is over, and in which the work went on")
		}
	}
}

// isRelapse reports whether the recovery from the last call may still wait at t.
func isRelapse(calls []*Message, t time.Duration) bool {
	m := last(calls)
	isOfRuns := m.Kind == problems.RunFailed || m.Kind == problems.RunHangs
	return isOfRuns && t < m.At+relapseTime+callDelay && slices.ContainsFunc(calls, func(m *Message) bool { return m.IsRecovery })
}

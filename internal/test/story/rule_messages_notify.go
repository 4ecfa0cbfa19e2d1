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
func (c *checker) checkCalls(id string) {
	for _, isOfOutage := range []bool{false, true} {
		isAbout := func(m *Message) bool { return m.ID == id && m.isOfOutage() == isOfOutage }
		calls, messages := filter(c.Calls, isAbout), filter(c.Messages, isAbout)
		c.checkCallsAlternate(calls, messages)
		c.checkNoCallIsLost(calls, messages)
	}
}

func (c *checker) checkCallsAlternate(calls, messages []*Message) {
	open := 0
	for i, m := range calls {
		mayRepeat := i > 0 && c.mayBeUnsaved(calls[i-1]) || c.isWithoutRecord(m)
		switch {
		case m.IsRecovery && open > 0:
			open--
		case m.IsRecovery && (i == 0 || !mayRepeat):
			c.failf(m.ID, m.At, "--notify hears of a recovery from %q alone", m.Kind)
		case m.IsRecovery:
		case i > 0 && !calls[i-1].IsRecovery && !mayRepeat:
			c.failf(m.ID, m.At, "--notify hears of %q again, after %s", m.Kind, clock(calls[i-1].At))
		case len(messages) == 0 || messages[0].At > m.At:
			c.failf(m.ID, m.At, "--notify hears of %q, which --on-failure does not know", m.Kind)
		default:
			open++
		}
	}
}

// mayBeUnsaved reports whether a node has died or lost its cluster around a call.
func (c *checker) mayBeUnsaved(m *Message) bool {
	around := Span{m.At - callDelay, m.At + noticeTime}
	return m.Process.Killed && around.contains(m.Process.To) || c.outageOf(m.Process, around) != nil
}

// isWithoutRecord reports whether a node may have reported a standstill for itself.
func (c *checker) isWithoutRecord(m *Message) bool {
	return m.isOfOutage() || m.Kind == problems.NoHolder && c.outageOf(m.Process, Span{m.At - callDelay, m.At}) != nil
}

func (c *checker) checkNoCallIsLost(calls, messages []*Message) {
	settled := Span{c.Quiet.To - callDelay, c.Quiet.To}
	if len(messages) == 0 || !c.isWatched(messages[0].ID, settled) {
		return
	}

	for _, m := range messages {
		// A later call is the message itself or its recovery; an earlier one may still stand.
		isHeard := len(calls) > 0 && (last(calls).At >= m.At || !last(calls).IsRecovery)
		if !m.IsRecovery && !isHeard && m.At < settled.From && !c.mayDieWithItsNode(m) {
			c.failf(m.ID, m.At, "--notify never hears of %q", m.Kind)
		}
	}

	if m := last(messages); m.IsRecovery && m.At < settled.From && len(calls) > 0 {
		call := last(calls)
		mayWait := isRelapse(calls, settled.To) || call.Kind == problems.RunHangs && c.wasAsked(Pause, m.ID, Span{0, m.At})
		if !call.IsRecovery && !mayWait && !c.mayDieWithItsNode(call) {
			c.failf(m.ID, m.At, "--notify never hears of the recovery from %q", call.Kind)
		}
	}
}

// mayDieWithItsNode reports whether no other node may have learned of a message: see docs/caveats.md.
func (c *checker) mayDieWithItsNode(m *Message) bool {
	isOfPredecessor := m.IsImmediate && m.Failure.Node != m.Process.Node
	if isOfPredecessor && m.Process.Stopping <= m.At+noticeTime {
		return true
	}
	return c.mayBeUnsaved(m) && (m.IsImmediate || m.Process.Stopping != Never)
}

// isRelapse reports whether the recovery from the last call may still wait at t.
func isRelapse(calls []*Message, t time.Duration) bool {
	m := last(calls)
	isOfRuns := m.Kind == problems.RunFailed || m.Kind == problems.RunHangs
	return isOfRuns && t < m.At+relapseTime+callDelay && slices.ContainsFunc(calls, func(m *Message) bool { return m.IsRecovery })
}

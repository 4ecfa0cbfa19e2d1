package story

import (
	"slices"
	"strings"

	"highlander/cron"
	"highlander/internal/ops/problems"
)

// checkNoFailureIsHidden requires that --notify receives the error of a child that keeps failing, whichever
// messages it has received before.
func (c messagesRule) checkNoFailureIsHidden(id string) {
	for _, m := range c.messagesOf(id) {
		during := Span{m.At - messageDelay, m.At + callDelay}
		if f := last(c.Snapshots).Status(id).Failure; f != nil && f.InRow > 0 && f.Since.Sub(epoch) <= m.At && !c.isWatched(id, during) {
			// The failure began during a deploy and lasts until the end of the story, so check at the end.
			during.To = max(during.To, c.Quiet.To)
			during.From = during.To - callDelay - messageDelay
		}
		if !m.IsImmediate || !isOfFault(m) || during.To > c.Quiet.To || !c.isWatched(id, during) {
			continue
		}
		calls := filter(c.Calls, func(call *Message) bool { return call.ID == id && call.At <= during.To })
		ofFailures := filter(calls, (*Message).isOfFailure)
		isHeard := len(ofFailures) > 0 && (last(ofFailures).At >= m.At || !last(ofFailures).IsRecovery)
		if len(calls) > 0 && last(calls).Kind == problems.NoHolder && !last(calls).IsRecovery && isOfFault(last(calls)) {
			continue // the same failures have left the id without a holder, and that message has their error
		}
		isInterruptionOnly := m.Kind == problems.RunFailed && !slices.ContainsFunc(ofFailures, isOfFault) &&
			!c.wasCorrected(ofFailures) && !c.wasGatheredWithInterruption(id, ofFailures)
		if (!isHeard || isInterruptionOnly && !isRelapse(calls, during.To)) && !c.mayEndAHang(m, calls) {
			c.failf(id, m.At, "an earlier message hides %q from --notify", m.Kind)
			return
		}
	}
}

// isOfFault reports whether a message contains the error of a child's [Fault].
func isOfFault(m *Message) bool { return strings.Contains(m.Text, errFault.Error()) }

// wasCorrected reports whether one of the calls is about a run that failed by itself, but was first recorded as
// interrupted. Once that result is corrected, the job's results show no interruption, so the next failure does
// not count as a new problem and is not sent.
func (c messagesRule) wasCorrected(calls []*Message) bool {
	return slices.ContainsFunc(calls, func(m *Message) bool {
		return slices.ContainsFunc(c.runs[m.ID], func(r *Run) bool {
			return r.isFailure() && r.Tick == c.tickOf(m.Failure.Tick) && c.outageOf(r.Process, Span{r.To, r.To + noticeTime}) != nil
		})
	})
}

// wasGatheredWithInterruption reports whether the last call combined two runs: a run that failed by itself, and
// a later run that was interrupted before the call was made. The call's text describes only the later run, but
// the job's own failure counts as reported too: see docs/design/life-of-a-message.md. The call's Failure is
// still that of the earlier run until the new holder has stored the interruption.
func (c messagesRule) wasGatheredWithInterruption(id string, calls []*Message) bool {
	return len(calls) > 0 && slices.ContainsFunc(c.messagesOf(id), func(m *Message) bool {
		call := last(calls)
		return m.IsImmediate && isOfFault(m) && m.At < call.At && !m.Failure.Tick.After(call.Failure.Tick)
	})
}

// mayEndAHang reports whether m may be about the end of a run that hung. Either --notify was told of a hang
// after the run's tick, or the run hung while an earlier call about a hang was still open.
func (c messagesRule) mayEndAHang(m *Message, calls []*Message) bool {
	tick := c.tickOf(m.Failure.Tick)
	hasHung := slices.ContainsFunc(c.program.Jobs, func(job Job) bool { return job.ID == m.ID && m.At-tick >= hangsAfterTicks*job.Every })
	calls = filter(calls, func(call *Message) bool { return !call.isOfOutage() })
	return slices.ContainsFunc(calls, func(call *Message) bool {
		return call.Kind == problems.RunHangs && (call.At > tick || hasHung && call == last(calls) && !call.IsRecovery)
	})
}

// tellsOfNewFailure reports whether the call m may be made while an earlier call is still open. That is allowed
// if m is about a failure and the open call is not. It is also allowed if the open call is about an interrupted
// run and m is not.
func (c messagesRule) tellsOfNewFailure(m, open *Message) bool {
	isInterrupted := func(m *Message) bool { return strings.Contains(m.Failure.Error, string(cron.Interrupted)) }
	return m.isOfFailure() && !open.isOfFailure() || open.Kind == problems.RunFailed && isInterrupted(open) && !isInterrupted(m)
}

// checkNoHostIsBlamed requires that no message about interruptions names a host in a story in which all outages
// were outages of the server.
func (c messagesRule) checkNoHostIsBlamed() {
	isOfOneProcess := func(o *Outage) bool { return o.Only != nil }
	hasDeaths := slices.ContainsFunc(c.Processes, func(p *Process) bool { return p.Killed })
	if !c.cluster.isServer() || len(c.Outages) == 0 || hasDeaths || slices.ContainsFunc(c.Outages, isOfOneProcess) {
		return
	}
	for _, m := range slices.Concat(c.Messages, c.Calls, c.Warnings) {
		// The nodes can tell that the server was at fault only if processes on two hosts saw all the outages.
		sawAll := filter(c.Processes, func(p *Process) bool { return p.From < c.Outages[0].From && p.Stopping > m.At })
		canTell := slices.ContainsFunc(sawAll, func(p *Process) bool { return p.Host != sawAll[0].Host })
		if canTell && isOfInterruptions(m.Kind) && strings.Contains(m.Text, "last on") {
			c.failf(m.ID, m.At, "only the server was away, but the message is %q", m.Text)
		}
	}
}

package story

import (
	"slices"
	"strings"

	"highlander/cron"
	"highlander/internal/ops/problems"
)

// checkNoFailureIsHidden requires that --notify has the error of a child that keeps failing, whatever it heard before.
func (c messagesRule) checkNoFailureIsHidden(id string) {
	for _, m := range c.messagesOf(id) {
		during := Span{m.At - messageDelay, m.At + callDelay}
		if f := last(c.Snapshots).Status(id).Failure; f != nil && f.InRow > 0 && f.Since.Sub(epoch) <= m.At && !c.isWatched(id, during) {
			during.To = max(during.To, c.Quiet.To) // it began in a deploy, and goes on until the end
			during.From = during.To - callDelay - messageDelay
		}
		if !m.IsImmediate || !isOfFault(m) || during.To > c.Quiet.To || !c.isWatched(id, during) {
			continue
		}
		calls := filter(c.Calls, func(call *Message) bool { return call.ID == id && call.At <= during.To })
		ofFailures := filter(calls, (*Message).isOfFailure)
		isHeard := len(ofFailures) > 0 && (last(ofFailures).At >= m.At || !last(ofFailures).IsRecovery)
		isInterruptionOnly := m.Kind == problems.RunFailed && !slices.ContainsFunc(ofFailures, isOfFault) &&
			!c.wasCorrected(ofFailures) && !c.wasGatheredWithInterruption(id, ofFailures)
		if (!isHeard || isInterruptionOnly && !isRelapse(calls, during.To)) && !c.mayEndAHang(m, calls) {
			c.failf(id, m.At, "an earlier message hides %q from --notify", m.Kind)
			return
		}
	}
}

// isOfFault reports whether a message has the error of a child's [Fault].
func isOfFault(m *Message) bool { return strings.Contains(m.Text, errFault.Error()) }

// wasCorrected reports whether a call is about a run that had failed by itself, but was taken for interrupted at first.
// The next failure is then not sent, because the job's results no longer show an interruption.
func (c messagesRule) wasCorrected(calls []*Message) bool {
	return slices.ContainsFunc(calls, func(m *Message) bool {
		return slices.ContainsFunc(c.runs[m.ID], func(r *Run) bool {
			return r.isFailure() && r.Tick == m.Failure.Tick.Sub(epoch) && c.outageOf(r.Process, Span{r.To, r.To + noticeTime}) != nil
		})
	})
}

// wasGatheredWithInterruption reports whether the last call was caused by a run that failed by itself, but describes a
// later run, which was interrupted before the call. The job's own failure then counts as reported.
func (c messagesRule) wasGatheredWithInterruption(id string, calls []*Message) bool {
	return len(calls) > 0 && slices.ContainsFunc(c.messagesOf(id), func(m *Message) bool {
		call := last(calls)
		return m.IsImmediate && isOfFault(m) && m.At < call.At && m.Failure.Tick.Before(call.Failure.Tick)
	})
}

// mayEndAHang reports whether m is about a run that was reported as hanging, or that has hung while such a call was open.
func (c messagesRule) mayEndAHang(m *Message, calls []*Message) bool {
	tick := m.Failure.Tick.Sub(epoch)
	hasHung := slices.ContainsFunc(c.program.Jobs, func(job Job) bool { return job.ID == m.ID && m.At-tick >= hangsAfterTicks*job.Every })
	calls = filter(calls, func(call *Message) bool { return !call.isOfOutage() })
	return slices.ContainsFunc(calls, func(call *Message) bool {
		return call.Kind == problems.RunHangs && (call.At > tick || hasHung && call == last(calls) && !call.IsRecovery)
	})
}

// tellsOfNewFailure reports whether a call may follow an open one: it is about a failure and the open call is not, or
// it is about a run that has failed by itself and the open call is about an interrupted run.
func (c messagesRule) tellsOfNewFailure(m, open *Message) bool {
	isInterrupted := func(m *Message) bool { return strings.Contains(m.Failure.Error, string(cron.Interrupted)) }
	return m.isOfFailure() && !open.isOfFailure() || open.Kind == problems.RunFailed && isInterrupted(open) && !isInterrupted(m)
}

// checkNoHostIsBlamed requires that no message about interruptions names a host, if only the server was ever away.
func (c messagesRule) checkNoHostIsBlamed() {
	isOfOneProcess := func(o *Outage) bool { return o.Only != nil }
	hasDeaths := slices.ContainsFunc(c.Processes, func(p *Process) bool { return p.Killed })
	if !c.cluster.isServer() || len(c.Outages) == 0 || hasDeaths || slices.ContainsFunc(c.Outages, isOfOneProcess) {
		return
	}
	for _, m := range slices.Concat(c.Messages, c.Calls, c.Warnings) {
		// The nodes can tell only if two hosts have lived through the outages.
		sawAll := filter(c.Processes, func(p *Process) bool { return p.From < c.Outages[0].From && p.Stopping > m.At })
		canTell := slices.ContainsFunc(sawAll, func(p *Process) bool { return p.Host != sawAll[0].Host })
		if canTell && isOfInterruptions(m.Kind) && strings.Contains(m.Text, "last on") {
			c.failf(m.ID, m.At, "only the server was away, but the message is %q", m.Text)
		}
	}
}

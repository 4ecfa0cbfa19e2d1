package story

import (
	"regexp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
)

// The times of docs/reference/messages.md.
const (
	reportAfter  = 30 * time.Second
	recoverAfter = 10 * time.Second

	// roundInterval is the pause between two checks of a watcher: see docs/design/life-of-a-message.md.
	roundInterval = 2 * time.Second

	// messageDelay is how late a message may be: the watch changes hands, and looks every few seconds.
	messageDelay = 15 * time.Second
)

// lineSuffix is the part of an id in which the lines of a crontab differ. A line may inherit the
// failure of any line that it replaces, and the recovery then has its id.
var lineSuffix = regexp.MustCompile(`/.*$`)

// messagesRule is the rule that a problem is reported once, and so is its end.
type messagesRule struct{ *checker }

func (c messagesRule) check() {
	if !c.program.Messages {
		return
	}

	c.checkRecoveriesHaveMessages()
	c.checkWarnings()
	c.checkNoHostIsBlamed()
	for _, child := range c.children {
		c.checkNoRepetition(child.ID)
		c.checkOutageMessages(child.ID)
		c.checkEndIsReported(child.ID)
		c.checkCalls(child.ID)
		c.checkNoFailureIsHidden(child.ID)
	}
	for _, w := range c.program.Workers {
		c.checkWorkerMessages(w)
		c.checkNoFalseAlarm(w.ID)
	}
	for _, job := range c.program.Jobs {
		c.checkHangsAreReported(job)
	}
}

func (m *Message) isOfOutage() bool { return m.Kind == alarm.NoAnswer }

// isOfFailure reports whether a message is about a failure of the work. Such a message must be sent even while
// another kind of problem is open.
func (m *Message) isOfFailure() bool {
	return m.Kind == problems.CrashLoop || m.Kind == problems.RunFailed || m.Kind == problems.Failed
}

// messagesOf returns the messages about an id itself.
func (c messagesRule) messagesOf(id string) []*Message {
	return filter(c.Messages, func(m *Message) bool { return m.ID == id && !m.isOfOutage() })
}

// isReported reports whether a problem of an id is open at t.
func (c messagesRule) isReported(id string, t time.Duration) bool {
	messages := filter(c.messagesOf(id), func(m *Message) bool { return m.At <= t })
	return endsOpen(messages)
}

// endsOpen reports whether a problem is still open after the messages. A failure may begin and end while
// interruptions are reported, so its recovery does not close the problem about the interruptions.
func endsOpen(messages []*Message) bool {
	isOpen := func(messages []*Message) bool { return len(messages) > 0 && !last(messages).IsRecovery }
	isOfInterruptions := func(m *Message) bool { return m.Kind == problems.InterruptedOften }
	return isOpen(messages) || isOpen(filter(messages, isOfInterruptions))
}

// isWatched reports whether one process has served, and has been in touch with the cluster, during a span.
func (c messagesRule) isWatched(id string, during Span) bool {
	stays := func(p *Process) bool { return c.connected(p).covers(during) }
	changes := func(p *Process) bool { return during.contains(p.Stopping) || during.contains(p.To) } // p reports until it exits
	return slices.ContainsFunc(c.Processes, stays) && !slices.ContainsFunc(c.Processes, changes) && c.isCalm(id, during)
}

func (c messagesRule) checkRecoveriesHaveMessages() {
	type subject struct {
		id         string
		isOfOutage bool
	}
	open, sentAt := map[subject]int{}, map[subject]time.Duration{}
	for _, m := range c.Messages {
		s := subject{lineSuffix.ReplaceAllString(m.ID, "/"), m.isOfOutage()}
		switch {
		case !m.IsRecovery:
			open[s], sentAt[s] = open[s]+1, m.At
		case open[s] > 0:
			open[s]--
		case sentAt[s] > 0 && c.outageOf(m.Process, Span{sentAt[s], sentAt[s] + noticeTime}) != nil:
			// The process could not save the alert, so it and the next holder both send the recovery: see docs/caveats.md.
		case c.isCalm(m.ID, Span{m.At - recoverAfter - messageDelay, m.At}): // else the first one may not have been saved
			c.failf(m.ID, m.At, "a recovery from %q follows no message", m.Kind)
		}
	}
}

func (c messagesRule) checkNoRepetition(id string) {
	messages := c.messagesOf(id)
	for i := 1; i < len(messages); i++ {
		before, m := messages[i-1], messages[i]
		isUnsaved := c.outageOf(before.Process, Span{before.At, before.At + messageDelay}) != nil
		isRepeated := !m.IsRecovery && !m.IsImmediate && !before.IsRecovery && (before.isOfFailure() || !m.isOfFailure())
		if isRepeated && !isUnsaved && !c.lacksQuorum(m) {
			c.failf(id, m.At, "it is reported again as %q, after %q at %s", m.Kind, before.Kind, clock(before.At))
		}
	}
}

// lacksQuorum reports whether a message is from a node that has long been without its quorum. Each such
// node reports for itself until it gets a lease: see package alarm. Beside an absent machine, that takes lapseTime
// longer than the merge.
func (c messagesRule) lacksQuorum(m *Message) bool {
	isOut := func(t time.Duration) bool { return c.outageOf(m.Process, Span{t, t}) != nil }
	isWaiting := isOut(m.At-lapseTime) && slices.ContainsFunc(c.Silences, func(s Silence) bool { return s.contains(m.At) })
	return c.cluster.Kind == Embedded && isOut(m.At-reportAfter) && (isOut(m.At) || isWaiting) // one outage may follow another
}

// checkOutageMessages requires one message for a long outage of the server, from the last holder.
// A process that has started during an outage sends its own.
func (c messagesRule) checkOutageMessages(id string) {
	sent := filter(c.Messages, func(m *Message) bool { return m.ID == id && m.isOfOutage() && !m.IsRecovery })
	for _, m := range sent {
		if c.outageOf(m.Process, Span{m.At - reportAfter, m.At - reportAfter + noticeTime}) == nil {
			c.failf(id, m.At, "an outage is reported that has not lasted")
		}
	}

	for _, o := range c.Outages {
		during := filter(sent, func(m *Message) bool { return c.untilReconnected(o).contains(m.At) })
		c.checkNewcomersReport(id, o)
		before := Span{o.From - messageDelay, o.From - 1}
		isHolder := func(r *Run) bool { return r.covers(before) && r.Process.serving().covers(o.Span) }
		holder := slices.IndexFunc(c.runs[id], isHolder)
		ofOthers := filter(during, func(m *Message) bool {
			return c.outageOf(m.Process, Span{m.Process.From, m.Process.From + messageDelay}) == nil
		})
		switch {
		case len(ofOthers) > 1:
			c.failf(id, o.To, "the outage is reported %d times", len(ofOthers))
		case o.Only != nil || holder < 0 || o.length() < reportAfter+c.cluster.ttl()+messageDelay || !c.isCalm(id, before):
		case len(during) == 0 && !c.isReported(id, o.To):
			c.failf(id, o.To, "the outage is not reported")
		case len(ofOthers) == 1 && ofOthers[0].Process != c.runs[id][holder].Process:
			c.failf(id, o.To, "the outage is reported by %v, which was not the last holder", ofOthers[0].Process)
		}
	}
}

// checkNewcomersReport requires one message from each process that has started early in an outage.
// Without its quorum, an embedded node tells --on-failure that the id has no holder.
// In a [Block], a new process can read the cluster, and leaves the message to the last holder.
func (c messagesRule) checkNewcomersReport(id string, o *Outage) {
	sent := filter(c.Messages, func(m *Message) bool {
		isOfOutage := m.isOfOutage() || c.cluster.Kind == Embedded && m.Kind == problems.NoHolder
		return m.ID == id && isOfOutage && !m.IsRecovery && c.untilReconnected(o).contains(m.At)
	})
	for _, p := range c.Processes {
		unreached := Span{p.From, p.From + reportAfter + messageDelay}
		own := filter(sent, func(m *Message) bool { return m.Process == p })
		isNewcomer := o.Only == nil && o.Cause == "" && p.From > o.From && o.covers(unreached) && p.serving().covers(unreached)
		isNewcomer = isNewcomer && (len(own) > 0 || !c.hasFinished(id, o.From)) // a finished id needs no holder
		if isNewcomer && (len(own) > 1 || len(own) == 0 && !c.isReportedByItsHost(id, p, c.untilReconnected(o))) {
			c.failf(id, o.To, "%v has started in the outage, and reports it %d times", p, len(own))
		}
	}
}

// hasFinished reports whether an id is a worker whose last run before t is not to be restarted.
func (c messagesRule) hasFinished(id string, t time.Duration) bool {
	runs := c.runsBefore(id, t)
	return len(runs) > 0 && slices.ContainsFunc(c.program.Workers, func(w Worker) bool { return w.ID == id && w.isDone(last(runs)) })
}

// isReportedByItsHost reports whether any embedded node on p's host has reported an error of the id during a
// span. The nodes of one host see each other even without a quorum, so only one of them reports. Any kind of
// error counts, because that node may know of a more urgent error than the outage.
func (c messagesRule) isReportedByItsHost(id string, p *Process, during Span) bool {
	return c.cluster.Kind == Embedded && slices.ContainsFunc(c.messagesOf(id), func(m *Message) bool {
		return m.Process.Host == p.Host && !m.IsRecovery && during.contains(m.At)
	})
}

// checkWorkerMessages requires a message when a worker does not run, and allows none while it works.
func (c messagesRule) checkWorkerMessages(w Worker) {
	runs := c.runs[w.ID]
	for i, r := range runs {
		if r.Ending == Running || (w.Restart != highlander.Permanent && r.Ending == Returned) {
			break
		}
		next := c.Quiet.To
		if i+1 < len(runs) {
			next = runs[i+1].From
		}
		idle := Span{next - reportAfter - messageDelay, next - 1}
		if idle.From > r.To && c.isWatched(w.ID, idle) && !c.isReported(w.ID, idle.To) {
			c.failf(w.ID, idle.To, "it has not run since %s, and that is not reported", clock(r.To))
		}
	}

	for _, m := range c.messagesOf(w.ID) {
		isOfOutages := m.Kind == problems.InterruptedOften && c.mayBeInterrupted(m.At)
		isClear := c.isCalm(w.ID, Span{m.At, m.At}) && !c.mayBeDeathLoop(w.ID, m.At) && !isOfOutages
		if runs := c.runsBefore(w.ID, m.At); !m.IsRecovery && isClear && len(runs) > 0 && c.isSound(w, runs, status{at: m.At}) {
			c.failf(w.ID, m.At, "it works, but is reported as %q", m.Kind)
		}
	}
}

func (c messagesRule) checkHangsAreReported(job Job) {
	if job.Timeout > 0 { // each run of a story obeys its time-out, and so does not hang
		return
	}
	for _, r := range c.runs[job.ID] {
		hung := Span{r.From, r.From + (hangsAfterTicks+1)*job.Every + reportAfter + messageDelay}
		if r.covers(hung) && c.isWatched(job.ID, hung) && !c.wasAsked(Pause, job.ID, Span{0, hung.To}) && !c.isReported(job.ID, hung.To) {
			c.failf(job.ID, hung.To, "its run has hung since %s, and that is not reported", clock(r.From))
		}
	}
}

// checkEndIsReported requires that nothing awaits its recovery at the end of a story, if the id has
// long been working by then.
func (c messagesRule) checkEndIsReported(id string) {
	end := last(c.Snapshots)
	problem, _ := problems.Assess(end.Report, epoch.Add(end.At)).ProblemOf(id)
	failure := end.Status(id).Failure
	if problem.Severity == problems.Error || (failure != nil && failure.InRow > 0) || !c.hasLongWorked(id, end.At) {
		return
	}

	messages := filter(c.messagesOf(id), func(m *Message) bool {
		return m.At <= end.At && !c.isKilledBeforeRecovery(m) && !c.isLostWithTheQuorum(m) && !c.isLastWordOfShutdown(m)
	})
	mayWait := len(messages) > 0 && last(messages).Kind == problems.InterruptedOften && c.mayBeInterrupted(end.At)
	if len(messages) > 0 && !last(messages).IsRecovery && !c.endedUnwatched(last(messages)) && !c.endedWithoutReporter(last(messages)) && !mayWait {
		c.failf(id, end.At, "it works again, and that is not reported")
	}
	outages := filter(c.Messages, func(m *Message) bool { return m.ID == id && m.isOfOutage() })
	if len(outages) > 0 && !last(outages).IsRecovery && last(outages).Process.Stopping == Never {
		c.failf(id, end.At, "the end of the outage is not reported")
	}
}

// isKilledBeforeRecovery reports whether a node has sent "no holder" without its quorum or server, and was killed before
// the recovery was due. The node could not save the alert, so no other node can send that recovery: see
// docs/caveats.md.
func (c messagesRule) isKilledBeforeRecovery(m *Message) bool {
	lacksServer := c.cluster.isServer() && c.outageOf(m.Process, Span{m.At, m.At}) != nil
	if m.IsRecovery || m.Kind != problems.NoHolder || !m.Process.Killed || !c.lacksQuorum(m) && !lacksServer {
		return false
	}

	// One round notices the end of the error, and another sends the recovery.
	reconnected := c.untilReconnected(c.outageOf(m.Process, Span{m.At - lapseTime, m.At})).To
	return m.Process.To-recoverAfter-2*roundInterval < reconnected
}

// isLostWithTheQuorum reports whether a run has failed in a shutdown that also ended the quorum, and the cluster
// has no record of that failure afterwards. Only a coordinator stores a failure, and saving an alert needs the
// quorum: see "Known limits" in docs/design/embedded-protocol.md.
func (c messagesRule) isLostWithTheQuorum(m *Message) bool {
	if c.cluster.Kind != Embedded || !m.IsImmediate || m.At < m.Process.Stopping || c.outageOf(m.Process, Span{m.At, m.At}) == nil {
		return false
	}
	stored := last(c.Snapshots).Status(m.ID).Failure
	return stored == nil || stored.Time.Before(m.Failure.Time)
}

// isLastWordOfShutdown reports whether m is a "no holder" that the last node sent during a shutdown of all
// nodes, when it had lost its quorum: see docs/design/life-of-a-message.md.
func (c messagesRule) isLastWordOfShutdown(m *Message) bool {
	staysLonger := func(p *Process) bool { return p != m.Process && p.contains(m.Process.To) && p.Stopping > m.At }
	isLast := m.Process.Stopping <= m.At && !slices.ContainsFunc(c.Processes, staysLonger)
	return c.cluster.Kind == Embedded && m.Kind == problems.NoHolder && !m.IsRecovery && isLast
}

// endedWithoutReporter reports whether the failure in m began and ended while no process was reporting. That
// gap lasts from the last round of a killed process until a new reporter takes over: see
// docs/design/life-of-a-message.md.
func (c messagesRule) endedWithoutReporter(m *Message) bool {
	return m.IsImmediate && slices.ContainsFunc(c.Processes, func(p *Process) bool {
		vacancy := Span{p.To - roundInterval, p.To + c.cluster.ttl() + handOverTime + roundInterval}
		hasRecovered := func(r *Run) bool {
			if m.Kind == problems.RunFailed {
				return r.From >= m.At && r.Ending == Returned && r.To <= vacancy.To
			}
			return m.Kind == problems.CrashLoop && r.From >= m.At && r.covers(Span{vacancy.To - minRecoveryTime, vacancy.To})
		}
		return p.Killed && vacancy.contains(m.At) && slices.ContainsFunc(c.runs[m.ID], hasRecovered)
	})
}

// endedUnwatched reports whether a failed run was followed by a success within moments, while the
// watch was changing hands. See docs/design/life-of-a-message.md.
func (c messagesRule) endedUnwatched(m *Message) bool {
	succeededSoon := func(r *Run) bool { return r.Ending == Returned && Span{m.At, m.At + messageDelay}.contains(r.To) }
	return m.Kind == problems.RunFailed && !c.isWatched(m.ID, Span{m.At - messageDelay, m.At}) && slices.ContainsFunc(c.runs[m.ID], succeededSoon)
}

// hasLongWorked reports whether a problem of an id must have been over for long enough at t.
func (c messagesRule) hasLongWorked(id string, t time.Duration) bool {
	during := Span{t - recoverAfter - messageDelay, t}
	if during.From < c.Quiet.From || !c.isWatched(id, during) {
		return false
	}

	runs := c.runs[id]
	for _, w := range c.program.Workers {
		if w.ID == id {
			return len(runs) > 0 && c.isSound(w, runs, status{IDStatus: last(c.Snapshots).Status(id), at: during.From}) && last(runs).To > t
		}
	}
	ended := filter(runs, func(r *Run) bool { return r.To < during.From })
	isBad := func(r *Run) bool {
		return r.Ending != Running && (r.Ending != Returned || r.length() > reportAfter)
	}
	return len(ended) > 0 && last(ended).From > c.Quiet.From && !slices.ContainsFunc(runs[len(ended)-1:], isBad)
}

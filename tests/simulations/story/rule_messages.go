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

func withoutLine(id string) string { return lineSuffix.ReplaceAllString(id, "/") }

// messagesRule is the rule that a problem is reported once, and so is its end.
type messagesRule struct{ *checker }

func (c messagesRule) check() {
	if !c.program.Messages {
		return
	}

	c.checkRecoveriesHaveMessages()
	c.checkWarnings()
	for _, child := range c.children {
		c.checkNoRepetition(c.messagesOf(child.ID))
		c.checkOutageMessages(child.ID)
		c.checkCalls(child.ID)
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
	open, sent := map[subject]int{}, map[subject]*Message{}
	for _, m := range c.Messages {
		s := subject{withoutLine(m.ID), m.isOfOutage()}
		switch {
		case !m.IsRecovery:
			open[s], sent[s] = open[s]+1, m
		case open[s] > 0:
			open[s]--
		case sent[s] == nil || !c.mayBeUnsaved(sent[s]) && !c.mayBeUnsaved(m):
			c.failf(m.ID, m.At, "a recovery from %q follows no message", m.Kind)
		}
	}
}

func (c messagesRule) checkNoRepetition(messages []*Message) {
	for i := 1; i < len(messages); i++ {
		before, m := messages[i-1], messages[i]
		isRepeated := !m.IsRecovery && !m.IsImmediate && !before.IsRecovery && (before.isOfFailure() || !m.isOfFailure())
		if isRepeated && !c.mayBeUnsaved(before) && !c.mayBeUnsaved(m) {
			c.failf(m.ID, m.At, "it is reported again as %q, after %q at %s", m.Kind, before.Kind, clock(before.At))
		}
	}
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
		isClear := c.isCalm(w.ID, Span{m.At, m.At}) && !c.mayLookBack(m.Kind, m.At)
		if runs := c.runsBefore(w.ID, m.At); !m.IsRecovery && isClear && len(runs) > 0 && c.isSound(w, runs, m.At) {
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

// mayBeUnsaved reports whether the sender of a message died, was cut off or was the last to shut down at about that
// time. The message or its recovery can then come twice, or be lost: see "What status misses" in docs/caveats.md.
func (e *evidence) mayBeUnsaved(m *Message) bool {
	around, sender := Span{m.At - callDelay, m.At + messageDelay}, m.Process
	stays := func(p *Process) bool { return p.serving().covers(Span{sender.To, sender.To + messageDelay}) }
	hasEnded := around.overlaps(Span{sender.Stopping, sender.To}) && (sender.Killed || !slices.ContainsFunc(e.Processes, stays))
	return hasEnded || e.outageOf(sender, around) != nil
}

// mayLackReporter reports whether a child has sent m while the reporter may have been changing, and has worked
// again before the next reporter had to look. That reporter finds no problem: see "What status misses" in
// docs/caveats.md.
func (c messagesRule) mayLackReporter(m *Message) bool {
	unwatched := Span{m.At, m.At + messageDelay}
	for _, s := range c.takeOvers(m.ID) {
		if s.overlaps(unwatched) {
			unwatched.To = max(unwatched.To, s.To+messageDelay)
		}
	}
	worksAgain := func(r *Run) bool {
		if r.isJob() {
			return r.Ending == Returned && unwatched.contains(r.To)
		}
		return unwatched.contains(r.From) && r.length() >= minRecoveryTime
	}
	return m.IsImmediate && !c.isWatched(m.ID, Span{m.At - messageDelay, m.At + roundInterval}) && slices.ContainsFunc(c.runs[m.ID], worksAgain)
}

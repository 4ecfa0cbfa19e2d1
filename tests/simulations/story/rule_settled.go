package story

import (
	"slices"
	"time"

	"highlander/internal/ops/problems"
)

// The times of the settled rule are generous, because the exact rules check the waits.
const (
	// recoveryLimit is how long the product may take to recover from any series of faults, in addition to a TTL.
	recoveryLimit = 35 * time.Second

	// startLimit is how late a worker or a tick may start after that.
	startLimit = 10 * time.Second

	// minSettled is the shortest time after the recovery in which the rule can see work and its messages.
	minSettled = 45 * time.Second
)

// timeToSettle returns the quiet time that lets the settled rule see a tick of each job, and the end of most runs.
func (s Story) timeToSettle() time.Duration {
	settled := minSettled
	for _, job := range s.Program.Jobs {
		settled = max(settled, job.Every+startLimit)
	}
	return s.Cluster.ttl() + recoveryLimit + settled + time.Second
}

// settled returns the time from the recovery until the end of the story, and whether it is long enough.
func (j *Journal) settled() (_ Span, ok bool) {
	lastFault := j.Quiet.From
	for _, p := range j.Processes {
		lastFault = max(lastFault, p.From)
		if p.Stopping != Never {
			lastFault = max(lastFault, p.To)
		}
	}
	settled := Span{lastFault + j.Story.Cluster.ttl() + recoveryLimit, j.Quiet.To}
	return settled, settled.length() >= minSettled
}

// settledRule is the rule that, once the faults have stopped, all work is done, and that status and the messages
// end with the truth. It does not depend on which faults there were.
type settledRule struct{ *checker }

func (c settledRule) check() {
	messagesRule(c).checkNoHostIsBlamed()
	settled, ok := c.settled()
	if !ok {
		return
	}

	end := last(c.Snapshots)
	if end.Err != nil {
		c.failf("", end.At, "Inspect: %v", end.Err)
		return
	}
	assessment := problems.Assess(end.Report, epoch.Add(end.At))
	statusOf := func(id string) status {
		problem, _ := assessment.ProblemOf(id)
		return status{end.Status(id), end.At, problem}
	}

	for _, w := range c.program.Workers {
		c.checkWorker(w, settled, statusOf(w.ID))
	}
	for _, job := range statusRule(c).scheduledIn(end, statusOf) {
		c.checkOutcome(job)
	}
	for _, job := range c.program.Jobs {
		c.checkTicks(job, settled, c.runs[job.ID], func(due Span) bool { return c.hasPause(job, due) })
	}
	for _, child := range c.children {
		messages := messagesRule(c)
		messages.checkNoRepetition(filter(messages.messagesOf(child.ID), func(m *Message) bool { return settled.contains(m.At) }))
		if child.Fault.Symptom == Healthy {
			c.checkOutageHasEnded(child.ID)
		}
	}
	c.checkLines(settled)
	setRule(c).checkSettled(settled)
	c.checkAccount(settled)
	statusRule(c).checkNoClusterProblem()
	statusRule(c).checkCopies(statusOf(crontabName))
}

func (c settledRule) checkWorker(w Worker, settled Span, s status) {
	runs := c.runs[w.ID]
	if slices.ContainsFunc(runs, w.isDone) {
		return
	}
	survivors := c.survivors(w.Child)
	if len(survivors) == 0 {
		c.checkShownAsFailing(w.ID, s)
		return
	}

	isFaulty := func(p *Process) bool { return !w.isSoundOn(p) && !w.IsMended }
	isReady := func(p *Process) bool { return p.isReady(settled) }
	switch {
	case !slices.ContainsFunc(survivors, isReady):
	case !slices.ContainsFunc(survivors, isFaulty):
		c.checkGaps(w.ID, settled, startLimit)
	default:
		c.checkGaps(w.ID, settled, max(w.Backoff, w.TreeBackoff)+startLimit)
	}

	// The messages must have had the time to follow.
	recently := Span{s.at - callDelay, s.at}
	earlier := c.runsBefore(w.ID, recently.From)
	isInCrashLoop := func(t time.Duration) bool {
		known := c.runsBefore(w.ID, t-noticeTime)
		return len(known) > 0 && statusRule(c).isInCrashLoop(w, known, t)
	}
	switch {
	case len(earlier) == 0:
	case last(earlier).covers(recently) && c.isSound(w, runs, recently.From) && last(runs).Told == Never:
		c.checkShownAsWorking(w.ID, s)
	case !w.Revisions && isInCrashLoop(recently.From) && isInCrashLoop(s.at):
		c.checkShownAsFailing(w.ID, s)
		c.checkErrorIsHeard(w.Child)
	}
}

// checkGaps requires that a worker is never without a run for longer than limit.
func (c settledRule) checkGaps(id string, settled Span, limit time.Duration) {
	for _, gap := range c.gapsOf(id, settled) {
		if gap.length() > limit {
			c.failf(id, gap.From, "it does not run for %v", gap.length())
		}
	}
}

// checkTicks requires that each tick starts, unless the job is paused or one of the given runs is in the way.
func (c settledRule) checkTicks(job Job, settled Span, inTheWay []*Run, isPaused func(Span) bool) {
	if len(c.survivors(job.Child)) == 0 {
		return
	}
	for tick := job.tickAfter(settled.From); tick+startLimit <= settled.To; tick += job.Every {
		due := Span{tick, tick + startLimit}
		hasStarted := slices.ContainsFunc(c.runs[job.ID], func(r *Run) bool { return r.Tick == tick && due.contains(r.From) })
		isBusy := slices.ContainsFunc(inTheWay, func(r *Run) bool { return r.overlaps(Span{tick, tick + noticeTime}) })
		if !hasStarted && !isBusy && !isPaused(due) {
			c.failf(job.ID, tick, "the tick has not started by %s", clock(due.To))
		}
	}
}

// checkLines checks the ticks of the lines that are in all versions.
func (c settledRule) checkLines(settled Span) {
	crontab := c.program.Crontab
	if crontab == nil {
		return
	}
	for _, line := range filter(crontab.Lines, func(l Line) bool { return l.Only == 0 }) {
		c.checkLine(line, crontab.MaxRuns, settled)
	}
}

// checkLine checks the ticks of a line. It waits for its own run, for the late runs of other lines, and for a slot.
func (c settledRule) checkLine(line Line, maxRuns int, settled Span) {
	inTheWay := filter(c.Runs, func(r *Run) bool {
		return r.ID == line.ID || r.CrontabVersion != 0 && (r.Tick < settled.From || maxRuns > 0)
	})
	c.checkTicks(line.Job, settled, inTheWay, func(due Span) bool { return c.lineHasPause(line, due) })
}

// checkAccount requires that the children of the account run if it exists, and only then.
func (c settledRule) checkAccount(settled Span) {
	exists := false
	for _, event := range c.Story.Events {
		if set, ok := event.Action.(SetAccount); ok {
			exists = set.Exists
		}
	}
	if exists {
		c.checkGaps(accountWorker.ID, settled, startLimit)
		c.checkTicks(accountJob, settled, nil, func(Span) bool { return false })
		return
	}
	for _, r := range slices.Concat(c.runs[accountWorker.ID], c.runs[accountJob.ID]) {
		if r.overlaps(settled) {
			c.failf(r.ID, r.From, "it runs after its removal")
		}
	}
}

// checkOutcome compares what is shown of a job with its last runs, if they were due after the faults, and have all
// succeeded or all failed.
func (c settledRule) checkOutcome(job scheduled) {
	ended := filter(job.runs, func(r *Run) bool { return r.To < job.at-callDelay })
	if len(ended) == 0 || last(ended).Tick <= c.Quiet.From || job.hasPause(Span{last(ended).Tick, job.at}) {
		return
	}
	since := filter(job.runs, func(r *Run) bool { return r.To >= last(ended).To })
	isSound := func(r *Run) bool { return job.isSoundOn(r.Process) && !r.isFailure() && r.Ending != Stopped }
	isLine := last(ended).CrontabVersion != 0

	switch sound := len(filter(since, isSound)); {
	case isLine && c.program.Crontab.MaxRuns > 0: // a full queue is an error too
	case sound == len(since) && last(ended).Ending == Returned:
		c.checkShownAsWorking(job.ID, job.status)
	case sound == 0 && last(ended).isFailure() && statusRule(c).isFinal(job.Job, ended):
		c.checkShownAsFailing(job.ID, job.status)
	}
}

// checkShownAsWorking requires that status shows no error, and that the last problem has had its recovery.
func (c settledRule) checkShownAsWorking(id string, s status) {
	if c.mayLookBack(s.problem.Kind, s.at) {
		return
	}
	if s.isError() {
		c.failf(id, s.at, "it works, but status shows %q", s.problem.Text())
	}
	c.checkOutageHasEnded(id)

	sent := filter(c.Messages, func(m *Message) bool {
		return !m.isOfOutage() && (m.ID == id || m.IsRecovery && withoutLine(m.ID) == withoutLine(id))
	})
	if len(sent) > 0 && !last(sent).IsRecovery {
		if m := last(sent); !c.mayBeUnsaved(m) && !messagesRule(c).mayLackReporter(m) && !c.mayLookBack(m.Kind, s.at) {
			c.failf(id, s.at, "it works again, and that is not reported")
		}
	}
}

// checkShownAsFailing requires that status shows an error, and that --on-failure and --notify have heard of it.
func (c settledRule) checkShownAsFailing(id string, s status) {
	if !s.isError() {
		c.failf(id, s.at, "it does not work, but status shows %q", s.problem.Text())
	}
	if !c.program.Messages {
		return
	}
	for flag, all := range map[string][]*Message{"--on-failure": c.Messages, "--notify": c.Calls} {
		// An id is not reported again until it has recovered, even if its first message was about an outage.
		ofOutages := filter(all, func(m *Message) bool { return m.ID == id && m.isOfOutage() })
		sent := filter(all, func(m *Message) bool { return m.ID == id && !m.isOfOutage() })
		if !endsOpen(sent) && !endsOpen(filter(sent, (*Message).isOfFailure)) && !endsOpen(ofOutages) {
			c.failf(id, s.at, "it does not work, and %s has not heard of that", flag)
		}
	}
}

// checkErrorIsHeard requires that --notify has received the error of a worker that keeps failing, whichever
// messages it has received before.
func (c settledRule) checkErrorIsHeard(child Child) {
	isHeard := slices.ContainsFunc(c.Calls, func(m *Message) bool { return m.ID == child.ID && (m.isOfFailure() || isOfFault(m)) })
	if c.program.Messages && !isHeard {
		c.failf(child.ID, c.Quiet.To, "an earlier message hides its crash loop from --notify")
	}
}

// checkOutageHasEnded requires that a process that has reported an outage for an id, and still runs, has reported its
// end. The id must work, because its alert stays open while it fails.
func (c settledRule) checkOutageHasEnded(id string) {
	sent := filter(c.Messages, func(m *Message) bool { return m.ID == id && m.isOfOutage() })
	if len(sent) > 0 && !last(sent).IsRecovery && last(sent).Process.Stopping == Never {
		c.failf(id, c.Quiet.To, "the end of the outage is not reported")
	}
}

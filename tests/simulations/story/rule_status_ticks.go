package story

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/engine"
	"highlander/internal/ops/problems"
)

// scheduled is a job, or a line of the crontab, with its status in one snapshot.
type scheduled struct {
	Line
	status
	runs []*Run // those that have started by then

	hasPause func(Span) bool
	isCalm   func(Span) bool
}

// checkLostTicks is the rule that status shows every lost tick, and warns of a job that keeps losing them.
func (c statusRule) checkLostTicks(snapshot Snapshot, statusOf func(id string) status) {
	for _, job := range c.scheduledIn(snapshot, statusOf) {
		if len(job.runs) > 0 && job.isCalm(Span{job.at, job.at}) {
			c.checkLostTickShown(job)
			c.checkSkipping(job)
			c.checkQueued(job)
		}
	}
}

// scheduledIn returns the jobs, and the lines that are in all versions of the crontab.
func (c statusRule) scheduledIn(s Snapshot, statusOf func(id string) status) (all []scheduled) {
	for _, job := range c.program.Jobs {
		all = append(all, scheduled{
			Job: job, status: statusOf(job.ID), runs: c.runsBefore(job.ID, s.At),
			hasPause: func(during Span) bool { return c.hasPause(job, during) },
			isCalm:   func(during Span) bool { return c.isCalm(job.ID, during) },
		})
	}
	// If the crontab is stuck on its check, that one error covers all its lines.
	if c.program.Crontab == nil || c.isStuckOnCheck(statusOf(crontabName)) {
		return all
	}

	for _, line := range c.program.Crontab.Lines {
		listed, ok := s.statusOfLine(line)
		if line.Only != 0 || !ok {
			continue
		}
		all = append(all, scheduled{
			Line: line, status: statusOf(listed.ID), runs: c.runsBefore(line.ID, s.At),
			hasPause: func(during Span) bool { return c.lineHasPause(line, during) },
			isCalm:   func(during Span) bool { return c.isCalm(crontabName, during) && c.isCalm(line.ID, during) },
		})
	}
	return all
}

// isSettled reports whether one holder has served the job, without a pause, from a time until the snapshot.
func (job scheduled) isSettled(from time.Duration) bool {
	during := Span{from, job.at}
	return job.Holder.Node != "" && job.Holder.Since.Sub(epoch) < from && job.isCalm(during) && !job.hasPause(during)
}

// checkLostTickShown requires an error or a line of news for a recent tick that can no longer start.
// The cluster remembers only the last results, so older ticks are left out.
func (c statusRule) checkLostTickShown(job scheduled) {
	const recentTicks = 3
	saved, _ := cron.DecodeStatus(job.Checkpoint)
	recordTime := handOverTime
	if job.Rerun && saved.Running != nil { // a new holder first waits for a report on that run
		recordTime += reportWait
	}
	if !job.isSettled(job.at-recordTime) || saved.Queued { // a late run records the ticks before it when it starts
		return
	}
	isShown := job.isError() || slices.ContainsFunc(problems.NewsOf([]highlander.IDStatus{job.IDStatus}), func(item problems.Item) bool {
		return strings.Contains(item.Text, " skipped ") || strings.Contains(item.Text, " missed ")
	})

	replaced := (job.at - handOverTime).Truncate(job.Every) - job.Every
	for tick := replaced; tick > max(job.runs[0].Tick, replaced-recentTicks*job.Every); tick -= job.Every {
		hasStarted := slices.ContainsFunc(job.runs, func(r *Run) bool { return r.Tick == tick })
		if !hasStarted && !isShown && !c.mayBeLost(job.Job, tick) && !job.hasPause(Span{tick, job.at}) {
			c.failf(job.Line.ID, job.at, "tick %s is lost, but status shows only %q", clock(tick), job.problem.Text())
		}
	}
}

// checkSkipping requires a warning if the last two runs have each outlasted a tick, and none if only one
// run ever has.
func (c statusRule) checkSkipping(job scheduled) {
	outlasts := func(r *Run, margin time.Duration) bool { return min(r.To, job.at) > job.tickAfter(r.From)+margin }
	isWarned := job.problem.Kind == problems.SkipsTicks

	ended := filter(job.runs, func(r *Run) bool { return r.To < job.at-noticeTime })
	if n := len(ended); n >= 2 && !job.Overlap && ended[n-2].Tick != ended[n-1].Tick && job.isSettled(ended[n-2].From) {
		isMoreUrgent := job.isError() || job.problem.Kind == problems.LongQueued || job.problem.Kind == problems.RunSlow
		if outlasts(ended[n-2], noticeTime) && outlasts(ended[n-1], noticeTime) && !isWarned && !isMoreUrgent {
			c.failf(job.Line.ID, job.at, "it keeps skipping ticks, but status shows %q", job.problem.Text())
		}
	}

	overlong := filter(job.runs, func(r *Run) bool { return outlasts(r, -noticeTime) || r.From > job.tickAfter(r.Tick) })
	if isWarned && len(overlong) < 2 && job.isCalm(Span{0, job.at}) {
		c.failf(job.Line.ID, job.at, "%d runs have outlasted a tick, but status shows %q", len(overlong), job.problem.Text())
	}
}

// checkQueued requires that a job which has waited for a minute has a problem, and that the warning is
// true and names a run that is going.
func (c statusRule) checkQueued(job scheduled) {
	waiting := Span{job.tickAfter(last(job.runs).To), job.at}
	hasWaited := waiting.length() > maxQueueTime+noticeTime && job.isSettled(waiting.From)
	isWarned := job.problem.Kind == problems.LongQueued

	var inTheWay []*Run
	for _, r := range c.Runs {
		if r.CrontabVersion != 0 && r.covers(Span{job.at - noticeTime, job.at + noticeTime}) {
			inTheWay = append(inTheWay, r)
		}
	}
	isNamed := func(r *Run) bool { return strings.Contains(job.problem.Detail, engine.JobID(crontabName, r.ID)) }

	switch {
	case hasWaited && !isWarned && !job.isError():
		c.failf(job.Line.ID, job.at, "it has waited since %s, but status shows %q", clock(waiting.From), job.problem.Text())
	case isWarned && Span{job.at - maxQueueTime + noticeTime, job.at - noticeTime}.contains(last(job.runs).From):
		c.failf(job.Line.ID, job.at, "it has started at %s, but status shows %q", clock(last(job.runs).From), job.problem.Text())
	case isWarned && len(inTheWay) > 0 && !slices.ContainsFunc(inTheWay, isNamed):
		c.failf(job.Line.ID, job.at, "%s is in its way, but status shows %q", inTheWay[0].ID, job.problem.Text())
	}
}

package story

import (
	"cmp"
	"slices"
	"time"

	"highlander"
)

// attemptsByTick groups the runs of a job. The groups are in the order of their first attempts.
func (e *evidence) attemptsByTick(job Job) [][]*Run {
	var groups [][]*Run
	positions := map[time.Duration]int{}
	for _, r := range e.runs[job.ID] {
		i, ok := positions[r.Tick]
		if !ok {
			i = len(groups)
			positions[r.Tick] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}

// countFailures returns how many attempts of a tick have certainly been recorded as failures.
func (e *evidence) countFailures(job Job, attempts []*Run) int {
	return len(filter(attempts, func(r *Run) bool { return r.isFailure() && !e.mayCountAsInterrupted(job, r) }))
}

// mayCountAsInterrupted reports whether an attempt may have been rerun before its result was known.
func (e *evidence) mayCountAsInterrupted(job Job, r *Run) bool {
	return job.Rerun && e.reportedBy(job, r.Process, r.To) > r.To+noticeTime
}

// mayBePaused reports whether a job may have been paused at some time in a span.
func (e *evidence) mayBePaused(job Job, during Span) bool {
	paused := false
	for _, command := range e.Commands {
		switch {
		case command.ID != job.ID:
		case command.Verb == Pause && command.pauseEnd() < during.From:
			paused = paused && (command.Err != nil || command.To >= during.From) // it replaces an earlier pause
		case command.Verb == Pause && command.From <= during.To:
			paused = true
		case command.Verb == Resume && command.To < during.From && command.Err == nil:
			paused = false
		}
	}
	return paused
}

// lineMayBePaused reports whether a line or its crontab may have been paused at some time in a span.
func (e *evidence) lineMayBePaused(line Line, during Span) bool {
	return e.mayBePaused(line.Job, during) || e.mayBePaused(Job{Child: Child{ID: crontabName}}, during)
}

// mayBeLost reports whether a process may have saved a tick without starting it, and then have
// been unable to say so before the next holder stopped waiting.
func (e *evidence) mayBeLost(job Job, tick time.Duration) bool {
	saved := Span{tick, min(e.availabilityOf(job.Child, 0, nil).deadline(tick), tick+job.Every)}
	for _, p := range e.Processes {
		if !p.overlaps(saved) {
			continue
		}
		mayBeSaving := p.To <= tick+noticeTime || e.outageOf(p, Span{tick, p.To}) != nil || e.endsAtTakeOver(p, tick)
		if p.Killed && saved.contains(p.To) && mayBeSaving {
			return true
		}

		o := e.outageOf(p, saved)
		if o == nil {
			continue
		}
		othersTookOver := o.Only != nil && o.length() > e.cluster.ttl()*3/4 // its last renewal may be TTL/4 old
		if othersTookOver || e.reportedBy(job, p, max(tick, o.From)) == Never {
			return true
		}
	}
	return false
}

// endsAtTakeOver reports whether p has ended just as it could take a late tick over from a process
// that was killed before that tick.
func (e *evidence) endsAtTakeOver(p *Process, tick time.Duration) bool {
	return slices.ContainsFunc(e.Processes, func(dead *Process) bool {
		if dead == p || !dead.Killed || dead.To > tick {
			return false
		}
		expiry := max(p.From, dead.To) + e.cluster.ttl()
		return Span{expiry - e.cluster.ttl()/4, expiry + noticeTime}.contains(p.To) // the last renewal may be TTL/4 old
	})
}

// mayBeLostToEdit reports whether the command of a line changed while a tick was being started: another
// line of the old version has started it, an outage has kept its save from being confirmed, or the holder has
// handed the crontab over in the middle of the edit.
func (e *evidence) mayBeLostToEdit(line Line, tick time.Duration) bool {
	if !line.Edited {
		return false
	}

	var next Version
	if i := slices.IndexFunc(e.runs[line.ID], func(r *Run) bool { return r.Tick > tick }); i >= 0 {
		next = e.runs[line.ID][i].CrontabVersion
	}
	startedByOld := func(r *Run) bool {
		// The next run does not show an edit that was rolled back before it.
		isEdit := func(c Copy) bool {
			return c.Version != r.CrontabVersion && Span{tick, tick + line.Every}.contains(c.From)
		}
		isOld := r.CrontabVersion != next || slices.ContainsFunc(r.Process.Copies, isEdit)
		return r.Tick == tick && r.CrontabVersion != 0 && (isOld || r.Process.Stopping <= tick+noticeTime)
	}
	saving := func(o *Outage) bool { return o.overlaps(Span{tick, tick + noticeTime}) }
	return slices.ContainsFunc(e.Runs, startedByOld) || slices.ContainsFunc(e.Outages, saving) || e.movedDuringEdit(tick)
}

// movedDuringEdit reports whether an edit and a change of the crontab's holder both fell on a tick.
// The old holder may have removed the old line and not added the new one, which then counts as an added line.
func (e *evidence) movedDuringEdit(tick time.Duration) bool {
	around := Span{tick - noticeTime, tick + noticeTime}
	return slices.ContainsFunc(e.Snapshots, func(s Snapshot) bool {
		return slices.ContainsFunc(s.Status(crontabName).History, func(end highlander.LeaseEnd) bool {
			isEdit := func(c Copy) bool { return around.contains(c.From) }
			wasEdited := func(p *Process) bool { return p.Node == end.Node && slices.ContainsFunc(p.Copies, isEdit) }
			return around.contains(end.Time.Sub(epoch)) && slices.ContainsFunc(e.Processes, wasEdited)
		})
	})
}

// mayCountAsAdded reports whether a line may not catch up on a tick that fell into a downtime. An edit removes a
// line with Overlap at once. If the edit is reverted, the line counts as added until it gets its lease, which it
// cannot while its old run drains. An added line begins with its next tick.
func (e *evidence) mayCountAsAdded(line Line, tick time.Duration) bool {
	runs := e.runsBefore(line.ID, tick)
	if !line.Edited || !line.Overlap || len(runs) == 0 {
		return false
	}
	r := last(runs)
	isEdit := func(c Copy) bool {
		return c.Version != r.CrontabVersion && r.overlaps(Span{c.From, c.From + noticeTime})
	}
	servesAfterwards := func(p *Process) bool { return p.serving().overlaps(Span{r.To, tick}) }
	return r.To < tick && slices.ContainsFunc(r.Process.Copies, isEdit) && !slices.ContainsFunc(e.Processes, servesAfterwards)
}

// pauseEnd returns when a pause ends by itself.
func (c *Command) pauseEnd() time.Duration { return cmp.Or(c.Until, Never) }

// pausesOf returns the spans from the return of each pause of an id to its end, or to the start of the next resume.
func (e *evidence) pausesOf(id string) []Span {
	var pauses []Span
	for _, command := range e.Commands {
		if command.ID != id || command.Verb != Pause && command.Verb != Resume {
			continue
		}
		end := command.From
		if command.Verb == Pause {
			end = command.pauseEnd()
		}
		for i := range pauses {
			pauses[i].To = min(pauses[i].To, end)
		}
		if command.Verb == Pause && command.Err == nil {
			pauses = append(pauses, Span{command.To, end})
		}
	}
	return pauses
}

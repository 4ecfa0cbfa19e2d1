package story

import (
	"cmp"
	"slices"
	"time"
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

// mayCountAsInterrupted reports whether an attempt may have been rerun before its result was known: see
// "Retries and reruns" in docs/reference/ticks.md.
func (e *evidence) mayCountAsInterrupted(job Job, r *Run) bool {
	return job.Rerun && e.reportedBy(job, r.Process, r.To) > r.To+noticeTime
}

// hasPause reports whether a span overlaps the time from the request for a pause of a job until that pause has
// expired or a resume has succeeded.
func (e *evidence) hasPause(job Job, during Span) bool {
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

// lineHasPause is hasPause for a line or its crontab.
func (e *evidence) lineHasPause(line Line, during Span) bool {
	return e.hasPause(line.Job, during) || e.hasPause(Job{ID: crontabName}, during)
}

// mayBeLost reports whether a process may have saved a tick without starting it, and then have
// been unable to say so before the next holder stopped waiting: see "Deploys, moves and outages" in
// docs/reference/ticks.md.
func (e *evidence) mayBeLost(job Job, tick time.Duration) bool {
	saved := Span{tick, min(e.availabilityOf(job.Child, 0, nil).deadline(tick), tick+job.Every)}
	for _, p := range e.Processes {
		if !p.overlaps(saved) {
			continue
		}
		wasSaving := p.To <= tick+noticeTime || e.outageOf(p, Span{tick, p.To}) != nil
		if p.Killed && saved.contains(p.To) && wasSaving {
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

// mayBeLostToEdit reports whether the command of a line changed while a tick was waiting to start, and another line
// of the former version has started that tick: see "Edits" in docs/reference/ticks.md.
func (e *evidence) mayBeLostToEdit(line Line, tick time.Duration) bool {
	var next Version
	if i := slices.IndexFunc(e.runs[line.ID], func(r *Run) bool { return r.Tick > tick }); i >= 0 {
		next = e.runs[line.ID][i].CrontabVersion
	}
	return line.Edited && slices.ContainsFunc(e.Runs, func(r *Run) bool {
		return r.Tick == tick && r.CrontabVersion != 0 && r.CrontabVersion != next
	})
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

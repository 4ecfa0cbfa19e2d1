package story

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/engine"
)

// crontabRule is the rule that a named crontab behaves as one file under one cron, whatever is
// deployed, rolled back or reloaded.
type crontabRule struct {
	*checker
	fullSpans []Span // when a process had no free slot; set by check
}

func (c *crontabRule) check() {
	if c.program.Crontab == nil {
		return
	}
	c.fullSpans = c.findFullSpans()
	for _, line := range c.program.Crontab.Lines {
		c.checkLineCauses(line)
		c.checkNoCatchUpOnPauses(line)
		c.checkLineOrder(line)
		c.checkLineLeavesLostMount(line)
		if line.Only == 0 {
			c.checkLineTicks(line)
			c.checkLineHistory(line)
		} else if !c.replacesLine(line) {
			c.checkNoCatchUp(line)
		}
	}
	for _, s := range c.Snapshots {
		c.checkPauseShown(s)
		c.checkNoneOverdue(s)
	}
	c.checkMaxRuns(c.program.Crontab.MaxRuns)
	c.checkRetired()
}

// checkLineCauses requires that neither placement, a reload nor a short failure of the check stops a run.
func (c *crontabRule) checkLineCauses(line Line) {
	// A line that replaces another counts as its edit, so a run gets the drain of either.
	versions := filter(c.program.Crontab.Lines, func(other Line) bool {
		return other.ID == line.ID || (line.Only != 0 && other.Only != 0 && other.Only != line.Only)
	})
	for _, r := range c.runs[line.ID] {
		hasDrained := func(as Line) bool {
			stopped := r.Told - as.drain()
			holdsUpTick := as.tickAfter(r.Tick) <= stopped && c.failsCheck(line.Child, r.Process, Span{r.From - busyGrace, stopped - busyGrace})
			return r.Process.Stopping <= stopped ||
				as.Overlap && holdsUpTick ||
				c.wasAsked(Move, crontabName, c.whenAsked(line.Child, r, stopped)) ||
				c.wasCutOffTooLong(line.Child, r, stopped)
		}
		switch {
		case r.Cause == nil:
		case r.Cause == highlander.ErrLeaseLost && c.wasCutOffTooLong(line.Child, r, r.Told):
		case r.Cause == highlander.ErrShutdown && slices.ContainsFunc(versions, hasDrained):
		default:
			c.failf(line.ID, r.Told, "nothing explains that its run is stopped on %v with %q", r.Process, r.Cause)
		}
	}
}

// checkLineLeavesLostMount requires that no run starts on a host whose mount was lost before the run was due. A
// run that starts late may rely on an eligibility check that is up to checkValidity old.
func (c *crontabRule) checkLineLeavesLostMount(line Line) {
	for _, r := range c.runs[line.ID] {
		for _, u := range c.Unmounts {
			checkedAfter := max(r.Tick, r.From-checkValidity-noticeTime)
			isChecked := u.From < checkedAfter && r.From < u.To && c.outageOf(r.Process, Span{u.From, r.From}) == nil
			if line.NeedsMount && u.Host == r.Process.Host && isChecked {
				c.failf(line.ID, r.From, "it starts on %v, which lacks its mount", r.Process)
			}
		}
	}
}

// checkLineTicks requires that a line which is in all versions loses no tick, edited or not.
func (c *crontabRule) checkLineTicks(line Line) {
	available := c.availabilityOf(line.Child, 0, nil)
	for tick := line.tickAfter(available.deadline(0)); tick < c.Quiet.To; tick += line.Every {
		due := Span{tick, c.turnOf(line, tick, available.deadline(tick), available)}

		// Each holder may notice its lost mount only when the tick has its turn.
		for _, u := range c.Unmounts {
			if line.NeedsMount && due.To != Never && u.extended(checkGrace).overlaps(due) {
				due.To = c.turnOf(line, tick, available.deadline(due.To+c.graceOf(u, due)), available)
			}
		}
		started := slices.ContainsFunc(c.runs[line.ID], func(r *Run) bool { return r.Tick == tick && r.From <= due.To })
		superseded := due.To >= tick+line.Every
		isDue := !superseded && !c.lineWasBusy(line, due) && !c.lineHasPause(line, due)
		if isDue && !started && !c.mayBeLost(line.Job, tick) && !c.mayBeLostToEdit(line, tick) {
			c.failf(line.ID, tick, "the tick has not started by %s", clock(due.To))
		}
	}
}

// checkLineHistory requires that a line keeps its count of successful runs when it is edited or renamed.
func (c *crontabRule) checkLineHistory(line Line) {
	end := last(c.Snapshots)
	id, isListed := end.statusOfLine(line)
	if !isListed || line.Overlap && line.Edited { // an edit leaves the runs behind that the line does not wait for
		return
	}
	succeeded := filter(c.runs[line.ID], func(r *Run) bool {
		return r.Ending == Returned && r.To < end.At-handOverTime && c.isCalm(line.ID, r.extended(handOverTime))
	})
	if job, _ := cron.DecodeStatus(id.Checkpoint); job.Counts.Succeeded < int64(len(succeeded)) {
		c.failf(line.ID, end.At, "%d runs have succeeded, but its history has %d", len(succeeded), job.Counts.Succeeded)
	}
}

// statusOfLine returns the status of a line, if it has exactly one id. It has two while it is being replaced.
func (s Snapshot) statusOfLine(line Line) (_ highlander.IDStatus, ok bool) {
	listed := filter(s.IDs, func(id highlander.IDStatus) bool { return strings.HasPrefix(id.ID, engine.JobID(crontabName, line.ID)) })
	if len(listed) != 1 {
		return highlander.IDStatus{}, false
	}
	return listed[0], true
}

// graceOf returns how long the crontab may stay on a host that has lost its mount, while a tick is due.
func (c *crontabRule) graceOf(u Unmounted, due Span) time.Duration {
	for _, line := range c.program.Crontab.Lines {
		if slices.ContainsFunc(c.runs[line.ID], func(r *Run) bool { return r.Process.Host == u.Host && r.overlaps(due.extended(checkGrace)) }) {
			return busyGrace
		}
	}
	return checkGrace
}

// lineWasBusy reports whether a run stood in the way of a tick. With Overlap, only one that is
// draining does.
func (c *crontabRule) lineWasBusy(line Line, due Span) bool {
	return slices.ContainsFunc(c.runs[line.ID], func(r *Run) bool {
		isLeaving := r.Process.Stopping <= due.To || c.wasAsked(Move, crontabName, Span{r.From, due.To}) || c.outageOf(r.Process, Span{r.From, due.To}) != nil
		isLeaving = isLeaving || c.failsCheck(line.Child, r.Process, Span{r.From, due.To})
		return r.Tick != due.From && r.overlaps(due) && (!line.Overlap || isLeaving)
	})
}

// checkNoCatchUp requires that a line takes no tick from a time at which the crontab lacked it.
func (c *crontabRule) checkNoCatchUp(line Line) {
	for _, r := range c.runs[line.ID] {
		for _, other := range c.Runs {
			if other.CrontabVersion != 0 && other.CrontabVersion != line.Only && r.Tick+noticeTime < other.From && other.From < r.From {
				c.failf(line.ID, r.From, "it catches up on tick %s, although version %d was active at %s", clock(r.Tick), other.CrontabVersion, clock(other.From))
			}
		}
	}
}

// replacesLine reports whether the other version has a line of the same schedule in place of this one. The added
// line then continues the removed line: see "Edits" in docs/reference/ticks.md.
func (c *crontabRule) replacesLine(line Line) bool {
	return slices.ContainsFunc(c.program.Crontab.Lines, func(other Line) bool {
		return other.Only != 0 && other.Only != line.Only && other.Every == line.Every
	})
}

// checkRetired requires that, at the end, the cluster lists the lines of the holder's version.
func (c *crontabRule) checkRetired() {
	s := last(c.Snapshots)
	name := s.Status(crontabName).Holder
	i := slices.IndexFunc(c.Processes, func(p *Process) bool { return p.Node == name.Node })
	if i < 0 || c.Processes[i].Stopping != Never || !c.isIdleSince(name.Since.Sub(epoch), s.At) {
		return
	}

	c.checkSources(s, c.Processes[i].CrontabVersion)

	var listed []string
	for _, status := range s.IDs {
		if strings.HasPrefix(status.ID, crontabName+"/") {
			listed = append(listed, status.ID)
		}
	}
	// A line that always has a run keeps its former id.
	keepsID := func(l Line) bool { return (l.Renamed || l.Edited) && l.Overlap && l.Takes >= l.Every }
	want := c.program.Crontab.idsIn(c.Processes[i].CrontabVersion)
	if len(listed) != len(want) || !slices.Equal(listed, want) && !slices.ContainsFunc(c.program.Crontab.Lines, keepsID) {
		c.failf(crontabName, s.At, "the cluster lists the jobs %q, want %q", listed, want)
	}
}

// retireTime is how long a removed line may stay listed after its last run, whose failure must first be reported.
const retireTime = 15 * time.Second

// isIdleSince reports whether the runs from before a change of holder and the last event have
// ended some time before t.
func (c *crontabRule) isIdleSince(changed, t time.Duration) bool {
	changed = max(changed, c.Quiet.From)
	settled := changed + c.cluster.ttl()
	for _, r := range c.Runs {
		if r.CrontabVersion != 0 && r.From <= changed+handOverTime {
			settled = max(settled, r.To)
		}
	}
	return settled+retireTime < t
}

package story

import (
	"slices"
	"time"

	"highlander/cron"
)

// setRule has the checks of a [Set] that the rules for lines lack.
type setRule struct{ *checker }

// checkSafety requires that MaxRuns holds, that a Refresh ends the starts of unlisted jobs, and that a change of zone
// repeats no day.
func (c setRule) checkSafety() {
	if c.program.Set == nil {
		return
	}
	(&crontabRule{checker: c.checker}).checkMaxRuns(c.program.Set.MaxRuns)
	for _, line := range c.program.Set.Lines {
		for _, table := range c.Tables {
			_, mayRun := table.validRow(line.ID)
			for _, r := range c.runs[line.ID] {
				if !mayRun && table.Refreshed < r.From && r.From < table.To {
					c.failf(r.ID, r.From, "it starts after a Refresh that did not list it")
				}
			}
		}
		if runs := filter(c.runs[line.ID], func(r *Run) bool { return line.isScheduled(r.Tick) }); c.isAlwaysDaily(line) && len(runs) > 1 {
			c.failf(line.ID, runs[1].From, "it runs a second time on one day")
		}
	}
}

func (c setRule) isAlwaysDaily(line Line) bool {
	return !slices.ContainsFunc(c.Tables, func(t *Table) bool {
		row, ok := t.validRow(line.ID)
		return !ok || row.Every != 0
	})
}

// checkSettled requires that no tick of a listed job has vanished, that the last table runs, and that unlisted jobs
// are retired.
func (c setRule) checkSettled(settled Span) {
	if c.program.Set == nil {
		return
	}
	settled.From += listInterval
	final, end := last(c.Tables), last(c.Snapshots)
	for _, line := range c.program.Set.Lines {
		for i := range c.Tables {
			c.checkTicksFrom(line, c.Tables[i:])
		}
		if row, ok := final.validRow(line.ID); ok && row.Every > 0 {
			line.Every = row.Every
			settledRule(c).checkLine(line, c.program.Set.MaxRuns, settled)
		}
		if c.isAlwaysDaily(line) && end.At > 3*minute+listInterval && !c.isAccountedFor(line, Span{0, end.At}, 0) {
			c.failf(line.ID, end.At, "its day has neither a run nor a record")
		}
		// An empty list retires several jobs only after an hour.
		if len(final.Rows) > 0 && !final.has(line.ID) && end.Status(line.ID).ID != "" {
			c.failf(line.ID, end.At, "it is not listed, and has not been retired")
		}
	}
}

// checkTicksFrom requires a run or a record for each tick, from when a Refresh or a run has shown that the first of
// the tables is in force, until the job's row changes.
func (c setRule) checkTicksFrom(line Line, tables []*Table) {
	row, ok := tables[0].validRow(line.ID)
	if !ok || row.Every == 0 {
		return
	}
	listed := Span{tables[0].Refreshed, Never}
	if i := slices.IndexFunc(tables, func(t *Table) bool { later, _ := t.validRow(line.ID); return later.Every != row.Every }); i >= 0 {
		listed.To = tables[i].From
	}
	if listed.From == 0 || !c.isCalm(line.ID, Span{listed.From, listed.From}) { // the job may not have had a holder
		runs := filter(c.runs[line.ID], func(r *Run) bool { return r.From > listed.From })
		if len(runs) == 0 {
			return
		}
		listed.From = runs[0].From
	}

	line.Every = row.Every
	for tick := line.tickAfter(listed.From); tick+line.Every+startLimit < min(listed.To, c.Quiet.To); tick += line.Every {
		if !c.isAccountedFor(line, Span{tick, tick}, line.Every) && !c.mayEndUnrecorded(line, tick, listed.To) {
			c.failf(line.ID, tick, "the tick has neither a run nor a record")
		}
	}
}

// isAccountedFor reports whether a tick within a span was paused, has started, or is in a result. every is the time
// between the ticks of one result.
func (c setRule) isAccountedFor(line Line, ticks Span, every time.Duration) bool {
	var results []cron.Result
	for _, heard := range filter(c.Heard, func(h *Heard) bool { return h.ID == line.ID }) {
		results = append(results, heard.Result)
	}
	for _, s := range c.Snapshots { // a holder that dies can lose a call of OnResult
		status, _ := cron.DecodeStatus(s.Status(line.ID).Checkpoint)
		results = append(results, status.Results...)
	}
	isRecorded := slices.ContainsFunc(results, func(r cron.Result) bool {
		return Span{c.tickOf(r.Tick), c.tickOf(r.Tick) + time.Duration(r.Ticks-1)*every}.overlaps(ticks)
	})
	hasStarted := slices.ContainsFunc(c.runs[line.ID], func(r *Run) bool { return ticks.contains(r.Tick) })
	return isRecorded || hasStarted || c.lineHasPause(line, ticks)
}

// mayEndUnrecorded reports whether a job may have had no holder from a tick until its row changed. If the
// row was deleted, no holder is left to record that tick: see "Sets" in docs/reference/ticks.md.
func (c setRule) mayEndUnrecorded(line Line, tick, end time.Duration) bool {
	isServed := c.availabilityOf(line.Child, 0, nil).deadline(tick+line.Every) < end && c.listSymptom(Span{0, end}) == Healthy
	return end != Never && !isServed
}

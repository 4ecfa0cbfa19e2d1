package story

import (
	"slices"
	"strings"

	"highlander/internal/ops/problems"
)

// checkNoCatchUpOnPauses requires that a line, edited or not, does not catch up on a tick of its own
// pause or of the crontab's.
func (c *crontabRule) checkNoCatchUpOnPauses(line Line) {
	for _, pause := range slices.Concat(c.pausesOf(line.ID), c.pausesOf(crontabName)) {
		// A job that drains elsewhere for the whole pause does not learn of it.
		hasMissedPause := c.lineWasBusy(line, Span{pause.From, pause.From}) && c.lineWasBusy(line, Span{pause.To, pause.To})
		for _, r := range c.runs[line.ID] {
			if pause.From < r.Tick && r.Tick < pause.To && !hasMissedPause {
				c.failf(line.ID, r.From, "it catches up on tick %s of a pause", clock(r.Tick))
			}
		}
	}
}

// checkPauseShown requires that status has one line for a paused crontab.
func (c *crontabRule) checkPauseShown(s Snapshot) {
	isPaused := slices.ContainsFunc(c.pausesOf(crontabName), func(pause Span) bool { return pause.contains(s.At) })
	if !isPaused || s.Err != nil || !c.isCalm(crontabName, Span{s.At, s.At}) {
		return
	}

	isShown, jobsShown := false, 0
	for _, p := range problems.Assess(s.Report, epoch.Add(s.At)).Problems {
		switch {
		case p.Kind != problems.Paused:
		case p.Subject == crontabName:
			isShown = true
		case strings.Contains(p.Subject, crontabName+"/"), strings.Contains(p.Subject, crontabName+", lines"):
			jobsShown += p.Count
		}
	}
	pausedAlone := filter(c.program.Crontab.Lines, func(l Line) bool { return c.hasPause(l.Job, Span{s.At, s.At}) })
	if !isShown || jobsShown > len(pausedAlone) {
		c.failf(crontabName, s.At, "it is paused; status shows that: %t, and lists %d paused jobs", isShown, jobsShown)
	}
}

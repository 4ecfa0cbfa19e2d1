package problems

import (
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// addCrontabPauses adds one warning for each paused crontab, and removes the warnings of the jobs that are
// paused only because of it. Problems with the crontab's file are still listed, because files are often edited
// during a pause.
func (a Assessment) addCrontabPauses(all []Problem, crontabs map[string]highlander.IDStatus) []Problem {
	covered := map[string]Kind{} // by id, the kind of warning that the crontab's warning replaces
	for _, id := range a.IDs {
		switch {
		case cronline.IsPaused(id.Checkpoint):
			covered[id.ID] = NoStandby // a paused crontab, like a paused job, does not warn of a missing standby
		case a.byID[id.ID].Kind == Paused && isPausedWithCrontab(id, crontabs):
			covered[id.ID] = Paused
		}
	}
	all = slices.DeleteFunc(all, func(p Problem) bool { return covered[p.Subject] == p.Kind })

	for name, id := range crontabs {
		if !cronline.IsPaused(id.Checkpoint) {
			continue
		}
		saved, _ := cronline.CutPause(id.Checkpoint)
		pause := Problem{Kind: Paused, Severity: Paused.severity(), Subject: name, Count: 1, Detail: "no tick of its jobs runs until " + endOfPause(saved.Until)}
		all = append(all, pause)
		if other := a.byID[name].Kind; other == "" || other == NoStandby {
			a.byID[name] = pause
		}
	}
	return all
}

// endOfPause says when a pause ends. until is zero if it does not end by itself.
func endOfPause(until time.Time) string {
	if until.IsZero() {
		return "highlander cron resume"
	}
	return Time(until)
}

// isPausedWithCrontab reports whether a job is paused only because its whole crontab is paused.
func isPausedWithCrontab(id highlander.IDStatus, crontabs map[string]highlander.IDStatus) bool {
	job, err := cron.DecodeStatus(id.Checkpoint)
	return err == nil && job.PausedByCrontab && cronline.IsPaused(crontabs[job.Crontab].Checkpoint)
}

package problems

import (
	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"slices"
)

// addCrontabPauses gives each crontab that is paused as a whole one line, which stands for the pauses
// of its jobs too. It hides no other problem of the crontab, since files are often edited in a pause.
func (a Assessment) addCrontabPauses(all []Problem, crontabs map[string]highlander.IDStatus) []Problem {
	covered := map[string]Kind{} // by id: the problem that needs no line of its own
	for _, id := range a.IDs {
		switch {
		case cronline.IsPaused(id.Checkpoint):
			covered[id.ID] = NoStandby // as for a paused job
		case a.byID[id.ID].Kind == Paused && isPausedWithCrontab(id, crontabs):
			covered[id.ID] = Paused
		}
	}
	all = slices.DeleteFunc(all, func(p Problem) bool { return covered[p.Subject] == p.Kind })

	for name, id := range crontabs {
		if !cronline.IsPaused(id.Checkpoint) {
			continue
		}
		pause := Problem{Kind: Paused, Severity: Paused.severity(), Subject: name, Count: 1, Detail: "no tick of its jobs runs until highlander cron resume"}
		all = append(all, pause)
		if other := a.byID[name].Kind; other == "" || other == NoStandby {
			a.byID[name] = pause
		}
	}
	return all
}

// isPausedWithCrontab reports whether a job has no other pause than that of its crontab.
func isPausedWithCrontab(id highlander.IDStatus, crontabs map[string]highlander.IDStatus) bool {
	job, err := cron.DecodeStatus(id.Checkpoint)
	return err == nil && job.PausedByCrontab && cronline.IsPaused(crontabs[job.Crontab].Checkpoint)
}

package engine

import (
	"time"

	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// Job is one line of a crontab. Its Schedule must be set and its Custom must be nil. Its Run must
// call [cronline.ReportStarted].
type Job struct {
	cron.Job

	// A named crontab uses Text and Env to match an edited crontab line with the job that it
	// replaces. Only hashes of them are stored.
	Text string   // what follows the schedule
	Env  []string // the variables of the command, beyond those that it inherits

	// Source is stored in the job's state. It is shown in the status, and its line number breaks
	// ties when edited crontab lines are matched with removed jobs.
	Source cronline.Source

	// DateZone is the zone of the command's clock: see [cronline.Spec.DateZone].
	DateZone *time.Location

	// Definition is everything that the file says about the job, for comparing the copies of the
	// crontab on different nodes. Only a hash is published: see hooks.CrontabCopy.Digest.
	Definition string

	index        int       // the job's position in the argument of [Set.Update], or in the list
	listedBefore time.Time // see [cronline.Spec.ListedBefore]
	invalid      error     // see [cronline.Spec.Invalid]

	// inSet derives these fields from the exported fields and the crontab's name.
	origin   cronline.Origin
	schedule schedule
}

// inSet returns the job as it is served in the crontab that has the given name, which may be empty:
// with the id from [JobID], its origin, and its parsed schedule.
func (j Job) inSet(name string) Job {
	j.ID = JobID(name, j.ID)
	j.origin = j.originIn(name)
	j.origin.Source = j.Source
	j.schedule = parseSchedule(j.Schedule, j.Zone)
	return j
}

// originIn returns the Origin that the job saves in its state in the crontab that has the given
// name. It is zero if the name is empty.
func (j Job) originIn(name string) cronline.Origin {
	if name == "" {
		return cronline.Origin{}
	}

	words := j.words()
	return cronline.Origin{Crontab: name, Command: cronline.Digest(j.Text), Parts: encodeParts(words), Words: encodeWords(words)}
}

// hasFormerID reports whether an edit has changed the job's id, and the job is still served under
// its former id.
func (j Job) hasFormerID() bool { return j.origin.NewID != "" }

// schedule is a parsed schedule, with its kind.
type schedule struct {
	cron.Schedule
	cronline.Kind
}

// parseSchedule parses text. If text is invalid, it returns a schedule without ticks and no error,
// because the job's Serve reports that error.
func parseSchedule(text string, zone *time.Location) schedule {
	parsed, err := cron.Parse(text, zone)
	if err != nil {
		parsed = noTicks{}
	}
	return schedule{parsed, cronline.KindOf(parsed)}
}

type noTicks struct{}

func (noTicks) Next(time.Time) time.Time { return time.Time{} }

func idsOf(jobs []Job) map[string]bool {
	ids := make(map[string]bool, len(jobs))
	for _, job := range jobs {
		ids[job.ID] = true
	}
	return ids
}

package jobset

import (
	"time"

	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// Job is one line of a crontab. Its Schedule must be set, not its Custom, and its Run must call
// [cronline.ReportStarted].
type Job struct {
	cron.Job

	// Command and Env tell a named set which line has become which. Only digests are stored.
	Command string
	Env     []string

	// Source is stored in the job's state, for people and for the order of the lines.
	Source cronline.Source

	// Definition is all that the file says about the job. Only [Copy.Digest] is published.
	Definition string

	index int // among the jobs of [Set.Update]

	// Set by inSet.
	origin   cronline.Origin
	schedule schedule
}

// inSet returns the job as a member of the set with a name, which may be empty.
func (j Job) inSet(name string) Job {
	j.ID = JobID(name, j.ID)
	j.origin = j.originIn(name)
	j.origin.Source = j.Source
	j.schedule = parseSchedule(j.Schedule, j.Zone)
	return j
}

// originIn returns what the state of the job says about it in the set with a name.
func (j Job) originIn(name string) cronline.Origin {
	if name == "" {
		return cronline.Origin{}
	}

	words := j.words()
	return cronline.Origin{Crontab: name, Command: cronline.Digest(j.Command), Parts: encodeParts(words), Words: encodeWords(words)}
}

// hasFormerID reports whether the job is served under the id that its line had before.
func (j Job) hasFormerID() bool { return j.origin.NewID != "" }

// schedule is a parsed schedule, with its kind.
type schedule struct {
	cron.Schedule
	cronline.Kind
}

// parseSchedule returns a schedule without ticks if text is not valid. The job's Serve reports that.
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

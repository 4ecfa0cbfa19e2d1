package metrics

import (
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// setTotals has the metrics of one set, as of the last answer of the cluster.
//
// The sum of the jobs' counts would fall when a job is retired, and Prometheus would take that for a restart, followed
// by all remaining ticks at once. So ticks adds up the increase of each job between two scrapes, starting from zero.
type setTotals struct {
	gauges jobGauges
	ticks  tickCounts
	byJob  map[string]tickCounts // the highest counts seen
	seenAt time.Time             // zero before the first update
}

// update adds up the jobs of set among ids.
func (t *setTotals) update(set highlander.IDStatus, ids []highlander.IDStatus, now time.Time) {
	before := t.byJob
	t.byJob = make(map[string]tickCounts, len(before))
	t.gauges = jobGauges{isSet: true, isPaused: cronline.IsPaused(set.Checkpoint)}
	for _, id := range ids {
		if cronline.OriginOf(id.Checkpoint).Crontab != set.ID {
			continue
		}
		job, err := cron.DecodeStatus(id.Checkpoint)
		if err != nil {
			continue
		}
		t.gauges.add(gaugesOf(id, job, now))

		counts := tickCountsOf(job.Counts)
		highest, isKnown := before[id.ID]
		if isNew := !t.seenAt.IsZero() && job.Since.After(t.seenAt.Add(-newJobSlack)); !isKnown && !isNew {
			highest = counts // these ticks are from before the first scrape, or before the job was retired
		}
		for i, count := range counts {
			t.ticks[i] += max(count-highest[i], 0)
			highest[i] = max(count, highest[i])
		}
		t.byJob[id.ID] = highest
	}
	t.seenAt = now
}

// newJobSlack allows for the ticks of a new job counting from the previous list, which is up to a minute old.
const newJobSlack = 2 * time.Minute

// add adds the gauges of a job to those of its set.
func (g *jobGauges) add(job jobGauges) {
	g.jobs++
	g.running += job.running
	g.queued += job.queued
	g.ahead += job.ahead
	g.failed += job.failed
	g.acknowledged = slices.MaxFunc([]time.Time{g.acknowledged, job.acknowledged}, time.Time.Compare)
	g.lastSuccess = slices.MaxFunc([]time.Time{g.lastSuccess, job.lastSuccess}, time.Time.Compare)
	// An unlisted job that finishes its run keeps its next tick, which never runs.
	if job.running == 0 && !job.due.IsZero() && (g.due.IsZero() || job.due.Before(g.due)) {
		g.due = job.due
	}
}

package metrics

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// OfJobs returns a collector for the metrics of scheduled jobs in the cluster c. The file
// cron_alerts.yaml in this package has alerting rules for them. Also register Of(job.Singleton()),
// for the metrics of each job's lease.
//
// The values come from the state that the jobs save in the cluster, so every replica reports the
// same values: aggregate them with max, not with sum. Each scrape queries the cluster, and waits
// for at most a second. If the cluster does not answer, the collector reports the last known
// values, so that a job shows as overdue during an outage.
//
// For a set of package jobset, use [OfSupervisor].
func OfJobs(c highlander.Cluster, jobs ...*cron.Scheduler) prometheus.Collector {
	ids := map[string]bool{}
	for _, job := range jobs {
		ids[job.ID()] = true
	}
	return ofJobIDs(c, ids)
}

func ofJobIDs(c highlander.Cluster, ids map[string]bool) prometheus.Collector {
	statuses := newJobStatuses(c)
	return &collector{
		describe: func(descs chan<- *prometheus.Desc) {
			for id := range ids {
				descs <- ticksDesc(id)
				jobFamilies.describe(id, descs)
			}
		},
		collect: func(metrics chan<- prometheus.Metric) { statuses.collect(ids, metrics) },
	}
}

// jobStatuses remembers the last known status of some jobs and sets.
type jobStatuses struct {
	cluster highlander.Cluster

	mu   sync.Mutex
	jobs map[string]jobStatus
	sets map[string]*setTotals
}

// jobStatus is the status of a job's id, with its decoded checkpoint.
type jobStatus struct {
	id     highlander.IDStatus
	status cron.Status
}

func newJobStatuses(c highlander.Cluster) *jobStatuses {
	return &jobStatuses{cluster: c, jobs: map[string]jobStatus{}, sets: map[string]*setTotals{}}
}

func (j *jobStatuses) collect(ids map[string]bool, metrics chan<- prometheus.Metric) {
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	report, _ := j.cluster.Inspect(ctx) // it is empty after an error

	j.mu.Lock()
	defer j.mu.Unlock()
	now := time.Now()
	j.refresh(ids, report, now)
	for id, job := range j.jobs {
		collectJob(id, tickCountsOf(job.status.Counts), gaugesOf(job.id, job.status, now), metrics)
	}
	for id, set := range j.sets {
		collectJob(id, set.ticks, set.gauges, metrics)
	}
}

func (j *jobStatuses) refresh(wanted map[string]bool, report highlander.Report, now time.Time) {
	maps.DeleteFunc(j.jobs, func(id string, _ jobStatus) bool { return !wanted[id] })
	maps.DeleteFunc(j.sets, func(id string, _ *setTotals) bool { return !wanted[id] })
	for _, id := range report.IDs {
		if !wanted[id.ID] {
			continue
		}
		if cronline.IsSet(id.Checkpoint) {
			delete(j.jobs, id.ID)
			j.sets[id.ID] = cmp.Or(j.sets[id.ID], new(setTotals))
			j.sets[id.ID].update(id, report.IDs, now)
		} else if status, err := cron.DecodeStatus(id.Checkpoint); err == nil {
			delete(j.sets, id.ID)
			j.jobs[id.ID] = jobStatus{id: id, status: status}
		}
	}
}

func ticksDesc(id string) *prometheus.Desc {
	return newDesc("cron_ticks_total", "Ticks and triggers of the job in the whole cluster, by outcome; for a set, of all jobs since the first scrape.", id, "outcome")
}

var outcomes = [...]cron.Outcome{cron.Succeeded, cron.Failed, cron.TimedOut, cron.Interrupted, cron.Missed, cron.Skipped}

// tickCounts has a count for each of outcomes.
type tickCounts [len(outcomes)]int64

func tickCountsOf(c cron.Counts) tickCounts {
	return tickCounts{c.Succeeded, c.Failed, c.TimedOut, c.Interrupted, c.Missed, c.Skipped}
}

func collectJob(id string, ticks tickCounts, gauges jobGauges, metrics chan<- prometheus.Metric) {
	desc := ticksDesc(id)
	for i, outcome := range outcomes {
		metrics <- prometheus.MustNewConstMetric(desc, counter, float64(ticks[i]), string(outcome))
	}
	jobFamilies.collect(id, gauges, metrics)
}

// jobGauges is a job or a set at the time of a scrape.
type jobGauges struct {
	isSet, isPaused bool

	jobs, running, queued, ahead, failed float64 // numbers of jobs

	due, acknowledged, lastSuccess time.Time

	hasRun  bool // false for a set
	lastRun time.Duration
}

func gaugesOf(id highlander.IDStatus, job cron.Status, now time.Time) jobGauges {
	found := problems.JobProblems(id, job, now)
	has := func(kind problems.Kind) float64 {
		return oneIf(slices.ContainsFunc(found, func(p problems.Problem) bool { return p.Kind == kind }))
	}
	run, hasRun := job.LastRun()
	g := jobGauges{
		isPaused: job.Paused, running: oneIf(job.Running != nil), queued: oneIf(job.Queued),
		ahead: has(problems.ClockAhead), failed: has(problems.RunFailed),
		acknowledged: job.AcknowledgedAt, lastSuccess: job.LastSuccess, hasRun: hasRun, lastRun: run.Duration,
	}
	if !job.Queued {
		g.due = job.Due()
	}
	return g
}

var jobFamilies = families[jobGauges]{
	{gauge, "cron_jobs", "How many jobs a set has; absent for a job.",
		func(j jobGauges) (float64, bool) { return j.jobs, j.isSet }},
	{gauge, "cron_paused", "1 if the job or the whole set is paused, else 0.",
		func(j jobGauges) (float64, bool) { return oneIf(j.isPaused), true }},
	{gauge, "cron_running", "1 if a run is going or waits for a retry, else 0; for a set, the sum.",
		func(j jobGauges) (float64, bool) { return j.running, true }},
	{gauge, "cron_queued", "1 if a run waits for other runs, else 0; for a set, the sum.",
		func(j jobGauges) (float64, bool) { return j.queued, true }},
	{gauge, "cron_clock_ahead", "1 if the job's last tick is more than a minute in the future, else 0; for a set, the sum.",
		func(j jobGauges) (float64, bool) { return j.ahead, true }},
	{gauge, "cron_due_timestamp_seconds", "The next tick, or the first one that was skipped for the run that is going; absent while the job is paused or queued. For a set, the earliest of its idle jobs.",
		func(j jobGauges) (float64, bool) { return float64(j.due.Unix()), !j.due.IsZero() }},
	{gauge, "cron_last_run_failed", "1 if the last run failed, timed out or was interrupted, or its background processes were stopped; 0 otherwise, after cron reset, and during a pause. For a set, the sum.",
		func(j jobGauges) (float64, bool) { return j.failed, j.hasRun || j.isSet }},
	{gauge, "cron_last_run_duration_seconds", "How long the last run took; absent for a set.",
		func(j jobGauges) (float64, bool) { return j.lastRun.Seconds(), j.hasRun }},
	{gauge, "cron_acknowledged_timestamp_seconds", "When cron reset last acknowledged a failure; absent if it never has.",
		func(j jobGauges) (float64, bool) { return float64(j.acknowledged.Unix()), !j.acknowledged.IsZero() }},
	// It is never absent, so that an alert on its age covers a job that has never succeeded.
	{gauge, "cron_last_success_timestamp_seconds", "When the last successful run ended; 0 if none is known.",
		func(j jobGauges) (float64, bool) { return float64(max(j.lastSuccess.Unix(), 0)), true }},
}

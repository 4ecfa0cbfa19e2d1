package metrics

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cron"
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
func OfJobs(c highlander.Cluster, jobs ...*cron.Scheduler) prometheus.Collector {
	statuses, ids := newJobStatuses(c), idsOf(jobs)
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

func idsOf(jobs []*cron.Scheduler) map[string]bool {
	ids := map[string]bool{}
	for _, job := range jobs {
		ids[job.ID()] = true
	}
	return ids
}

// jobStatuses remembers the last known status of some jobs.
type jobStatuses struct {
	client *cron.Client

	mu   sync.Mutex
	last map[string]jobStatus
}

// jobStatus is the status of a job's id, with its decoded checkpoint.
type jobStatus struct {
	id     highlander.IDStatus
	status cron.Status
}

func newJobStatuses(c highlander.Cluster) *jobStatuses {
	return &jobStatuses{client: cron.NewClient(c), last: map[string]jobStatus{}}
}

func (j *jobStatuses) collect(ids map[string]bool, metrics chan<- prometheus.Metric) {
	if len(ids) == 0 {
		return
	}
	for _, job := range j.refresh(ids) {
		collectJob(job, metrics)
	}
}

func (j *jobStatuses) refresh(wanted map[string]bool) map[string]jobStatus {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	report, _ := j.client.Inspect(ctx) // it is empty after an error

	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.last, func(id string, _ jobStatus) bool { return !wanted[id] })
	for _, id := range report.IDs {
		if !wanted[id.ID] {
			continue
		}
		if status, err := cron.DecodeStatus(id.Checkpoint); err == nil {
			j.last[id.ID] = jobStatus{id: id, status: status}
		}
	}
	return maps.Clone(j.last)
}

func ticksDesc(id string) *prometheus.Desc {
	return newDesc("cron_ticks_total", "Ticks and triggers of the job in the whole cluster, by outcome.", id, "outcome")
}

func collectJob(job jobStatus, metrics chan<- prometheus.Metric) {
	status, ticks := job.status, ticksDesc(job.id.ID)
	for outcome, count := range map[cron.Outcome]int64{
		cron.Succeeded:   status.Counts.Succeeded,
		cron.Failed:      status.Counts.Failed,
		cron.TimedOut:    status.Counts.TimedOut,
		cron.Interrupted: status.Counts.Interrupted,
		cron.Missed:      status.Counts.Missed,
		cron.Skipped:     status.Counts.Skipped,
	} {
		metrics <- prometheus.MustNewConstMetric(ticks, counter, float64(count), string(outcome))
	}

	assessed := assessedJob{Status: status, has: map[problems.Kind]bool{}}
	assessed.lastRun, assessed.hasRun = status.LastRun()
	for _, problem := range problems.JobProblems(job.id, status, time.Now()) {
		assessed.has[problem.Kind] = true
	}
	jobFamilies.collect(job.id.ID, assessed, metrics)
}

// assessedJob is a job at the time of a scrape.
type assessedJob struct {
	cron.Status
	has     map[problems.Kind]bool // its problems
	lastRun cron.Result
	hasRun  bool
}

var jobFamilies = families[assessedJob]{
	{gauge, "cron_paused", "1 if the job is paused, else 0.",
		func(j assessedJob) (float64, bool) { return oneIf(j.Paused), true }},
	{gauge, "cron_running", "1 if a run is going or waits for a retry, else 0.",
		func(j assessedJob) (float64, bool) { return oneIf(j.Running != nil), true }},
	{gauge, "cron_queued", "1 if a run waits for other runs of its crontab, else 0.",
		func(j assessedJob) (float64, bool) { return oneIf(j.Queued), true }},
	{gauge, "cron_clock_ahead", "1 if the job's last tick is more than a minute in the future, else 0.",
		func(j assessedJob) (float64, bool) { return oneIf(j.has[problems.ClockAhead]), true }},
	{gauge, "cron_due_timestamp_seconds", "The next tick, or the first one that was skipped for the run that is going; absent while the job is paused or queued.",
		func(j assessedJob) (float64, bool) { return float64(j.Due().Unix()), !j.Due().IsZero() && !j.Queued }},
	{gauge, "cron_last_run_failed", "1 if the last run failed, timed out or was interrupted, or its background processes were stopped; 0 otherwise, after cron reset, and during a pause.",
		func(j assessedJob) (float64, bool) { return oneIf(j.has[problems.RunFailed]), j.hasRun }},
	{gauge, "cron_last_run_duration_seconds", "How long the last run took.",
		func(j assessedJob) (float64, bool) { return j.lastRun.Duration.Seconds(), j.hasRun }},
	{gauge, "cron_acknowledged_timestamp_seconds", "When cron reset last acknowledged a failure; absent if it never has.",
		func(j assessedJob) (float64, bool) {
			return float64(j.AcknowledgedAt.Unix()), !j.AcknowledgedAt.IsZero()
		}},
	// It is never absent, so that an alert on its age covers a job that has never succeeded.
	{gauge, "cron_last_success_timestamp_seconds", "When the last successful run ended; 0 if none is known.",
		func(j assessedJob) (float64, bool) { return float64(max(j.LastSuccess.Unix(), 0)), true }},
}

package metrics

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cron"
	"highlander/internal/digest"
	"highlander/internal/monitoring"
)

// OfJobs returns the metrics of scheduled jobs; cron_alerts.yaml has rules for them. Register
// Of(job.Singleton()) as well.
//
// They come from the jobs' saved state, so every replica reports the same values: aggregate them
// with max, not with sum. Each scrape asks the cluster, which takes a second at most. Without an
// answer the last values are reported, so that a job becomes overdue during an outage.
func OfJobs(c highlander.Cluster, jobs ...*cron.Scheduler) prometheus.Collector {
	j := &jobStatuses{client: cron.NewClient(c), wanted: map[string]bool{}, last: map[string]jobStatus{}}
	for _, job := range jobs {
		j.wanted[job.ID()] = true
	}
	return collector(func(metrics chan<- prometheus.Metric) {
		for _, job := range j.refresh() {
			collectJob(job, metrics)
		}
	})
}

// OfSupervisor returns the metrics of all singletons and scheduled jobs below s, also in nested
// supervisors: those of [Of] and [OfJobs]. c is the cluster of the jobs.
func OfSupervisor(c highlander.Cluster, s *highlander.Supervisor) prometheus.Collector {
	var singletons []*highlander.Singleton
	var jobs []*cron.Scheduler
	for service := range monitoring.ServicesBelow(s) {
		switch service := service.(type) {
		case *highlander.Singleton:
			singletons = append(singletons, service)
		case *cron.Scheduler:
			jobs = append(jobs, service)
		}
	}
	if len(jobs) == 0 {
		return Of(singletons...)
	}

	ofSingletons, ofJobs := Of(singletons...), OfJobs(c, jobs...)
	return collector(func(metrics chan<- prometheus.Metric) {
		var asking sync.WaitGroup // both may wait for the cluster
		asking.Go(func() { ofSingletons.Collect(metrics) })
		ofJobs.Collect(metrics)
		asking.Wait()
	})
}

// jobStatuses remembers the last known status of some jobs.
type jobStatuses struct {
	client *cron.Client
	wanted map[string]bool // by id

	mu   sync.Mutex
	last map[string]jobStatus
}

// jobStatus is the status of a job's id, with its decoded checkpoint.
type jobStatus struct {
	id     highlander.IDStatus
	status cron.Status
}

func (j *jobStatuses) refresh() map[string]jobStatus {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	report, _ := j.client.Inspect(ctx) // it is empty after an error

	j.mu.Lock()
	defer j.mu.Unlock()
	for _, id := range report.IDs {
		if !j.wanted[id.ID] {
			continue
		}
		if status, err := cron.DecodeStatus(id.Checkpoint); err == nil {
			j.last[id.ID] = jobStatus{id: id, status: status}
		}
	}
	return maps.Clone(j.last)
}

var ticksDesc = prometheus.NewDesc("highlander_cron_ticks_total",
	"Ticks and triggers of the job in the whole cluster, by outcome.", []string{"id", "outcome"}, nil)

func collectJob(job jobStatus, metrics chan<- prometheus.Metric) {
	id, status := job.id.ID, job.status
	for outcome, count := range map[cron.Outcome]int64{
		cron.Succeeded:   status.Counts.Succeeded,
		cron.Failed:      status.Counts.Failed,
		cron.TimedOut:    status.Counts.TimedOut,
		cron.Interrupted: status.Counts.Interrupted,
		cron.Missed:      status.Counts.Missed,
		cron.Skipped:     status.Counts.Skipped,
	} {
		metrics <- prometheus.MustNewConstMetric(ticksDesc, prometheus.CounterValue, float64(count), id, string(outcome))
	}

	gauge := func(name string, value float64, help string) {
		desc := prometheus.NewDesc("highlander_cron_"+name, help, []string{"id"}, nil)
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, id)
	}
	gauge("paused", oneIf(status.Paused), "1 if the job is paused, else 0.")
	gauge("running", oneIf(status.Running != nil), "1 if a run is going or waits for a retry, else 0.")

	has := map[digest.Kind]bool{}
	for _, problem := range digest.JobProblems(job.id, status, time.Now()) {
		has[problem.Kind] = true
	}
	gauge("clock_ahead", oneIf(has[digest.ClockAhead]), "1 if the job's last tick is more than a minute in the future, else 0.")
	if due := status.Due(); !due.IsZero() {
		gauge("due_timestamp_seconds", float64(due.Unix()), "The next tick, or the first one that was skipped for the run that is going; absent while the job is paused.")
	}
	if run, ok := status.LastRun(); ok {
		gauge("last_run_failed", oneIf(has[digest.RunFailed]), "1 if the last run failed, timed out or was interrupted, or its background processes were stopped, else 0.")
		gauge("last_run_duration_seconds", run.Duration.Seconds(), "How long the last run took.")
	}
}

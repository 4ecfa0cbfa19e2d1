// Package metrics shows singletons to Prometheus:
//
//	prometheus.MustRegister(metrics.Of(worker), metrics.OfCluster(cluster))
//
// Each replica does that; [OfSupervisor] covers all singletons and jobs of a program.
// Register [OfCluster] in either case: the alert HighlanderWorkNotDone needs its highlander_problem.
//
// alerts.yaml has rules for when nobody runs a child, when two do,
// when it moves or fails again and again, and when it is unhealthy; dashboard.json is for Grafana.
//
// A registry refuses a second collector for the same id. For singletons and jobs that come and go,
// use OfSupervisor, or pass the collector of each to Unregister.
package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
)

// Of returns the metrics of singletons of this process. On a node that waits, each scrape
// asks the cluster who has the lease, which takes half a second at most. Each part of a
// program may register its own singletons.
//
// Do not register a singleton that has [highlander.WithReleaseWhenDone]: once it is done, the alerts
// would report that it runs nowhere.
func Of(singletons ...*highlander.Singleton) prometheus.Collector {
	return &collector{
		describe: func(descs chan<- *prometheus.Desc) {
			for _, s := range singletons {
				singletonFamilies.describe(s.ID(), descs)
			}
		},
		collect: func(metrics chan<- prometheus.Metric) {
			var asking sync.WaitGroup
			for _, s := range singletons {
				asking.Go(func() { singletonFamilies.collect(s.ID(), singletonStatus{s.Status(), s.Failures()}, metrics) })
			}
			asking.Wait()
		},
	}
}

// singletonStatus is a singleton at the time of a scrape.
type singletonStatus struct {
	highlander.Status
	highlander.Failures
}

var singletonFamilies = families[singletonStatus]{
	{gauge, "running", "1 if the child runs on this node, else 0.",
		func(s singletonStatus) (float64, bool) {
			return oneIf(s.State == highlander.Running || s.State == highlander.Stopping), true
		}},
	{gauge, "done", "1 if the child is done and this node keeps its lease, else 0.",
		func(s singletonStatus) (float64, bool) { return oneIf(s.State == highlander.Done), true }},
	{gauge, "has_holder", "1 if this node knows a node that has the lease, else 0.",
		func(s singletonStatus) (float64, bool) { return oneIf(s.Holder.Node != ""), true }},
	{gauge, "restarts", "How often the child was restarted after a failure, since Serve was called.",
		func(s singletonStatus) (float64, bool) { return float64(s.Restarts), true }},
	{counter, "holder_changes_total", "How often this node got the lease.",
		func(s singletonStatus) (float64, bool) { return float64(s.Acquired), true }},
	{counter, "overlaps_total", "How often this node had to stop the child because another one ran it, too, as after a netsplit.",
		func(s singletonStatus) (float64, bool) { return float64(s.Conflicts), true }},
	{counter, "failures_total", "How often the child failed on this node.",
		func(s singletonStatus) (float64, bool) { return float64(s.Exits), true }},
	{counter, "health_check_failures_total", "How many health checks failed on this node, after the start period.",
		func(s singletonStatus) (float64, bool) { return float64(s.Checks), true }},
	{counter, "unhealthy_total", "How often the child became unhealthy on this node.",
		func(s singletonStatus) (float64, bool) { return float64(s.Unhealthy), true }},
	{gauge, "hung", "1 if an unhealthy child, or a run that was stopped, has not returned in time, else 0.",
		func(s singletonStatus) (float64, bool) { return oneIf(s.Hung), true }},
	{gauge, "backing_off", "1 if this node pauses after failures of the child, else 0.",
		func(s singletonStatus) (float64, bool) { return oneIf(s.State == highlander.BackingOff), true }},
	{gauge, "ineligible", "1 if this node fails its eligibility check, else 0.",
		func(s singletonStatus) (float64, bool) { return oneIf(s.State == highlander.Ineligible), true }},
	// Only the holder reports it: by the clock of another node, one take-over would look like two.
	{gauge, "holder_since_timestamp_seconds", "When this node got the lease that it has; absent elsewhere.",
		func(s singletonStatus) (float64, bool) {
			return float64(s.Holder.Since.UnixMilli()) / 1000, s.Token != 0
		}},
	{gauge, "lease_remaining_seconds", "For how long the lease of this node lasts without renewal; absent where leases do not run out.",
		func(s singletonStatus) (float64, bool) { return time.Until(s.Expires).Seconds(), !s.Expires.IsZero() }},
}

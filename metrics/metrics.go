// Package metrics shows singletons to Prometheus:
//
//	prometheus.MustRegister(metrics.Of(worker))
//
// Each replica does that; [OfSupervisor] covers all singletons and jobs of a program.
// alerts.yaml has rules for when nobody runs a child, when two do,
// when it moves or fails again and again, and when it is unhealthy; dashboard.json is for Grafana.
package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
)

// collector sends metrics. It describes none, which makes it unchecked: a registry refuses a
// second collector that describes the same metrics.
type collector func(chan<- prometheus.Metric)

// Describe implements prometheus.Collector.
func (c collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(metrics chan<- prometheus.Metric) { c(metrics) }

// Of returns the metrics of singletons of this process. On a node that waits, each scrape
// asks the cluster who has the lease, which takes half a second at most. Each part of a
// program may register its own singletons, each of them once.
func Of(singletons ...*highlander.Singleton) prometheus.Collector {
	return collector(func(metrics chan<- prometheus.Metric) {
		var asking sync.WaitGroup
		for _, s := range singletons {
			asking.Go(func() { collect(s.Status(), s.Failures(), metrics) })
		}
		asking.Wait()
	})
}

func collect(st highlander.Status, failures highlander.Failures, metrics chan<- prometheus.Metric) {
	send := func(kind prometheus.ValueType, name string, value float64, help string) {
		desc := prometheus.NewDesc("highlander_"+name, help, []string{"id"}, nil)
		metrics <- prometheus.MustNewConstMetric(desc, kind, value, string([]rune(st.ID)))
	}
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	send(gauge, "running", oneIf(st.State == highlander.Running || st.State == highlander.Stopping), "1 if the child runs on this node, else 0.")
	send(gauge, "done", oneIf(st.State == highlander.Done), "1 if the child is done and this node keeps its lease, else 0.")
	send(gauge, "has_holder", oneIf(st.Holder.Node != ""), "1 if this node knows a node that has the lease, else 0.")
	send(gauge, "restarts", float64(st.Restarts), "How often the child was restarted after a failure, since Serve was called.")
	send(counter, "holder_changes_total", float64(st.Acquired), "How often this node got the lease.")
	send(counter, "overlaps_total", float64(st.Conflicts), "How often this node had to stop the child because another one ran it, too, as after a netsplit.")
	send(counter, "failures_total", float64(failures.Exits), "How often the child failed on this node.")
	send(counter, "health_check_failures_total", float64(failures.Checks), "How many health checks failed on this node, after the start period.")
	send(counter, "unhealthy_total", float64(failures.Unhealthy), "How often the child became unhealthy on this node.")
	send(gauge, "hung", oneIf(st.Hung), "1 if the child is unhealthy and has not stopped in time, else 0.")
	send(gauge, "backing_off", oneIf(st.State == highlander.BackingOff), "1 if this node pauses after failures of the child, else 0.")
	send(gauge, "ineligible", oneIf(st.State == highlander.Ineligible), "1 if this node fails its eligibility check, else 0.")
	if st.Token != 0 { // only the holder reports it: by the clock of another node, one take-over would look like two
		send(gauge, "holder_since_timestamp_seconds", float64(st.Holder.Since.UnixMilli())/1000, "When this node got the lease that it has; absent elsewhere.")
	}
	if !st.Expires.IsZero() {
		send(gauge, "lease_remaining_seconds", time.Until(st.Expires).Seconds(), "For how long the lease of this node lasts without renewal; absent where leases do not run out.")
	}
}

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

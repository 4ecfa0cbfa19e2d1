package metrics

import (
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cron"
	"highlander/cron/jobset"
	"highlander/internal/hooks"
)

// OfSupervisor returns a collector with the metrics of [Of] and [OfJobs] for all singletons,
// scheduled jobs and sets in s and in its nested supervisors. c is the cluster of the jobs. Each
// scrape reports the children that are present at that moment. A set has the metrics of one job,
// under its own id, with the sums over its jobs.
//
// If one of these supervisors was created empty, or has been changed with Add or Remove, the ids
// are not known in advance. The collector is then an unchecked collector, as package prometheus
// calls it, and cannot be unregistered.
func OfSupervisor(c highlander.Cluster, s *highlander.Supervisor) prometheus.Collector {
	var described []prometheus.Collector // a registry expects the same descriptions each time
	if !hooks.IsDynamic(s) {
		singletons, jobs := servicesOf(s)
		described = []prometheus.Collector{Of(singletons...), ofJobIDs(c, jobs)}
	}

	statuses := newJobStatuses(c)
	return &collector{
		describe: func(descs chan<- *prometheus.Desc) {
			for _, part := range described {
				part.Describe(descs)
			}
		},
		collect: func(metrics chan<- prometheus.Metric) {
			singletons, jobs := servicesOf(s)
			var asking sync.WaitGroup // both may wait for the cluster
			asking.Go(func() { Of(singletons...).Collect(metrics) })
			statuses.collect(jobs, metrics)
			asking.Wait()
		},
	}
}

func servicesOf(s *highlander.Supervisor) (_ []*highlander.Singleton, jobIDs map[string]bool) {
	jobIDs = map[string]bool{}
	singletons := map[string]*highlander.Singleton{} // an id that moves within the tree may be met twice
	for service := range hooks.ServicesBelow(s) {
		switch service := service.(type) {
		case *highlander.Singleton:
			singletons[service.ID()] = service
		case *cron.Scheduler:
			jobIDs[service.ID()] = true
		case *jobset.Scheduler:
			jobIDs[service.ID()] = true
		}
	}
	return slices.Collect(maps.Values(singletons)), jobIDs
}

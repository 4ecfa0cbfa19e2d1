package metrics

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/internal/ops/problems"
)

var (
	membersDesc = prometheus.NewDesc("highlander_members",
		"How many nodes this node sees in the cluster, with itself.", nil, nil)
	problemDesc = prometheus.NewDesc("highlander_problem",
		"1 for the most urgent problem of an id, as highlander status shows it; absent if it has none.", []string{"id", "kind", "severity"}, nil)
)

// OfCluster returns how many nodes a cluster has, and the problems of all its ids. Each scrape asks
// the cluster, which takes a second at most. A metric is absent without an answer. The problems of a
// set's jobs have the id of the set.
func OfCluster(c highlander.Cluster) prometheus.Collector {
	describe := func(descs chan<- *prometheus.Desc) {
		descs <- membersDesc
		descs <- problemDesc
	}
	collect := func(metrics chan<- prometheus.Metric) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()

		if nodes, err := c.Members(ctx); err == nil {
			metrics <- prometheus.MustNewConstMetric(membersDesc, prometheus.GaugeValue, float64(len(nodes)))
		}
		report, _ := c.Inspect(ctx) // it is empty after an error
		collectProblems(problems.Assess(report, time.Now()), metrics)
	}
	return &collector{describe, collect}
}

func collectProblems(assessment problems.Assessment, metrics chan<- prometheus.Metric) {
	for _, p := range assessment.Problems {
		if p.Count == 0 { // it concerns the cluster, and no id
			metrics <- prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, 1, "", string(p.Kind), string(p.Severity))
		}
	}
	type series struct {
		id   string
		kind problems.Kind
	}
	isSent := map[series]bool{}
	for _, id := range assessment.IDs {
		p, found := assessment.ProblemOf(id.ID)
		if s := (series{cmp.Or(assessment.SetOf(id.ID), id.ID), p.Kind}); found && !isSent[s] {
			isSent[s] = true
			metrics <- prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, 1, labelOf(s.id), string(p.Kind), string(p.Severity))
		}
	}
}

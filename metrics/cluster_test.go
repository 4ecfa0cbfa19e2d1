package metrics_test

import (
	"context"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"highlander"
	"highlander/highlandertest"
	"highlander/metrics"
)

// pausedCluster is a cluster that begins no new lease.
type pausedCluster struct {
	highlander.Cluster
}

func (pausedCluster) Inspect(context.Context) (highlander.Report, error) {
	return highlander.Report{Pause: highlander.Pause{Cause: "a waits for its quorum"}}, nil
}

func TestProblemOfTheClusterHasNoID(t *testing.T) {
	const want = `# HELP highlander_problem 1 for the most urgent problem of an id, as highlander status shows it; absent if it has none.
# TYPE highlander_problem gauge
highlander_problem{id="",kind="new work paused",severity="warning"} 1
`
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.OfCluster(pausedCluster{highlandertest.New().Node("a")}))
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want), "highlander_problem"); err != nil {
		t.Error(err)
	}
}

func TestClusterHasTheProblemsOfStatus(t *testing.T) {
	node := highlandertest.New().Node("a")
	for _, id := range []string{"alone", "gone"} {
		lease, err := node.Acquire(t.Context(), id, highlander.AcquireOptions{})
		if err == nil && id == "gone" {
			err = lease.Release(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.OfCluster(node))
	const want = `# HELP highlander_problem 1 for the most urgent problem of an id, as highlander status shows it; absent if it has none.
# TYPE highlander_problem gauge
highlander_problem{id="alone",kind="no standby",severity="warning"} 1
highlander_problem{id="gone",kind="no holder",severity="error"} 1
`
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want), "highlander_problem"); err != nil {
		t.Error(err)
	}
}

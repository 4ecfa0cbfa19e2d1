package gossip_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
)

func TestClusterOutlivesTheContextOfOpen(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cluster, err := highlander.Open(ctx, "gossip://127.0.0.1:0?expect=1")
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()

	if _, err := cluster.Acquire(t.Context(), "id", highlander.AcquireOptions{}); err != nil {
		t.Error(err)
	}
}

func TestContextLimitsTheJoinOfOpen(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()

	cluster, err := highlander.Open(ctx, "gossip://127.0.0.1:0?expect=2")
	if cluster != nil || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Open returns %v, %v", cluster, err)
	}
}

func TestJobWithoutAQuorumEndsAtOnceButAWorkerRuns(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	// The node has no peers, so nothing connects to the advertised address.
	cluster, err := highlander.Open(ctx, "gossip://127.0.0.1:0?expect=1&advertise=192.0.2.1:7946")
	suite.Must(t, err)
	defer func() { _ = cluster.Close() }()

	job := cron.Wrap(cluster, cron.Job{ID: "job", Schedule: "@reboot", Run: func(context.Context) error { return nil }})
	for _, service := range []highlander.Service{job, highlander.Supervise(highlander.OneForOne, job)} {
		if err := service.Serve(ctx); err == nil || !strings.Contains(err.Error(), "quorum=0") {
			t.Errorf("Serve of %v returns %v", service, err)
		}
	}
	suite.Must(t, highlander.Run(ctx, cluster, "worker", func(context.Context) error { return nil }))
}

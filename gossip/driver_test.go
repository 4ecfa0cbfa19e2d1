package gossip_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/gossip"
	"highlander/internal/hooks"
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

func TestURLThatOtherHostsCanReachNeedsAQuorumForJobs(t *testing.T) {
	for url, wantRefusal := range map[string]bool{
		"gossip://:7946?insecure=true":                           true,
		"gossip://10.0.0.1?insecure=true&join=h1,h2,h3&expect=2": true,
		"gossip://[::]?insecure=true&state=/quorum%3D2":          true,
		"gossip://localhost?advertise=10.0.0.1:7946":             true,

		"gossip://:7946?insecure=true&quorum=0": false,
		"gossip://:7946?insecure=true&quorum=2": false,
		"gossip://":                             false,
		"gossip://[::1]":                        false,
		"gossip://127.0.0.2?join=127.0.0.3":     false,
	} {
		cfg, err := gossip.ParseURL(url)
		suite.Must(t, err)
		if err := hooks.CheckGossipJobs(cfg); (err != nil) != wantRefusal {
			t.Errorf("%s: %v", url, err)
		}
		cfg.Quorum = 2
		if err := hooks.CheckGossipJobs(cfg); err != nil {
			t.Errorf("%s, with a Quorum that was set afterwards: %v", url, err)
		}
	}

	if err := hooks.CheckGossipJobs(gossip.Config{Bind: "0.0.0.0:7946"}); err != nil {
		t.Errorf("a Config that is not from a URL: %v", err)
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

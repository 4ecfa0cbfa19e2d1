package gossip_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"highlander"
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

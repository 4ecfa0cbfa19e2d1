package gossip_test

import (
	"context"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
)

func confirmsWithin(t *testing.T, lease highlander.Lease, limit time.Duration) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return lease.Confirm(ctx)
}

func TestOnlyTheCoordinatorConfirmsALeaseAfterAStall(t *testing.T) {
	t.Parallel()
	const brief = 50 * time.Millisecond
	nodes := newWorld(t).cluster(2)
	coordinator, holder := nodes[0], nodes[1]
	lease := acquire(t, holder, "id")

	wakeCoordinator := coordinator.Stall()
	if !confirmsWithin(t, lease, brief) {
		t.Error("the lease is in doubt although its node has not stalled")
	}
	wakeHolder := holder.Stall()
	if !gossip.IsInDoubt(lease) {
		t.Error("the lease is confirmed before its node has noticed the stall")
	}
	wakeHolder()
	if confirmsWithin(t, lease, brief) {
		t.Error("the lease is confirmed although the coordinator does not answer")
	}

	wakeCoordinator()
	for end := time.Now().Add(patience); gossip.IsInDoubt(lease); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the node has not confirmed the lease in the background")
		}
	}
}

func TestWaitForAConfirmationEndsWithTheLease(t *testing.T) {
	t.Parallel()
	nodes := newWorld(t).cluster(2)
	lease := acquire(t, nodes[1], "id")
	defer nodes[0].Stall()()
	nodes[1].Stall()()

	confirmed := make(chan bool, 1)
	go func() { confirmed <- lease.Confirm(t.Context()) }()
	if err := lease.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if receive(t, confirmed, "the end of the wait") {
		t.Error("a lease that has ended is confirmed")
	}
}

//go:build unix

package nats_test

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/nats"
	"highlander/store"
	"highlander/store/storetest"
)

// The nodes know only the server that fails, which leads the bucket. Their TTL is so long that a
// busy machine costs no lease, and that package store would replace a dead watch too late for
// the test: the store has to recover by itself.
func TestLeasesOutlastTheLeaderOfTheBucket(t *testing.T) {
	t.Parallel()
	const ttl = 10 * time.Minute
	for name, fail := range map[string]func(*natsServer) error{
		"killed":    (*natsServer).Crash,
		"hung":      (*natsServer).Freeze,
		"lame duck": func(s *natsServer) error { return s.End(syscall.SIGUSR2) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t)
			leader := createReplicatedBucket(t, cluster)
			var leases []highlander.Lease
			for i := range 6 { // every other node is connected elsewhere, but its consumer may be on the leader
				server := leader
				if i%2 == 1 {
					server = cluster[(slices.Index(cluster, leader)+1)%len(cluster)]
				}
				node := openNode(t, "nats://"+server.addr+"/leases", store.WithTTL(ttl), func(o *store.Options) { o.RenewInterval = time.Second })
				leases = append(leases, acquire(t, node, fmt.Sprint("worker-", i)))
			}

			must(t, fail(leader))
			failed := time.Now()
			for i, lease := range leases {
				await(t, fmt.Sprint("lease ", i, " is renewed"), func() bool {
					return lease.Err() != nil || lease.Expires().After(failed.Add(ttl*98/100))
				})
				must(t, lease.Err())
			}
		})
	}
}

// createReplicatedBucket creates the bucket leases, and returns its leader.
func createReplicatedBucket(t *testing.T, cluster []*natsServer) (leader *natsServer) {
	t.Helper()
	s := openStore(t, "nats://"+cluster[0].addr+"/leases?replicas=3")
	storetest.First(t, s)
	must(t, s.Close())

	js := connect(t, cluster[0].addr)
	await(t, "all replicas are current", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		stream, err := js.Stream(ctx, "KV_leases")
		if err != nil {
			return false
		}
		group := stream.CachedInfo().Cluster
		i := slices.IndexFunc(cluster, func(s *natsServer) bool { return s.addr == group.Leader })
		if i < 0 || len(group.Replicas) != 2 {
			return false
		}
		leader = cluster[i]
		return group.Replicas[0].Current && group.Replicas[1].Current
	})
	return leader
}

// The connection stays up, and no message says that the consumer is gone.
func TestWatchEndsWhenItsConsumerIsGone(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	s := openStore(t, url(server.addr, "leases"))
	defer func() { must(t, s.Close()) }()
	w := storetest.Watch(t, s)

	stream, err := connect(t, "app:secret@"+server.addr).Stream(t.Context(), "KV_leases")
	must(t, err)
	for name := range stream.ConsumerNames(t.Context()).Name() {
		_ = stream.DeleteConsumer(t.Context(), name) // a spare one may have expired
	}
	w.AwaitEnd()
}

func TestDefaultTTLOutlastsAnElection(t *testing.T) {
	const election, recovery = 9 * time.Second, 1500 * time.Millisecond
	const stop = highlander.DefaultShutdown + 500*time.Millisecond // with the margins of highlander run
	ttl := nats.DefaultTTL
	if survived := ttl*98/100 - stop - ttl/16 - ttl/48; survived < election+recovery {
		t.Errorf("with a TTL of %v a child survives an outage of %v", ttl, survived)
	}
	if got, want := hooks.NodeOf(openNode(t, "nats://a")).MaxStopWithin, hooks.NodeOf(openNode(t, "nats://a", store.WithTTL(ttl))).MaxStopWithin; got != want {
		t.Errorf("by default a child may take %v to stop, and %v with DefaultTTL", got, want)
	}
}

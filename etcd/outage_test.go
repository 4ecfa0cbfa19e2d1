package etcd_test

import (
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// The TTL is for a busy machine, on which an election takes long.
func TestLeaderChangesCostNoLease(t *testing.T) {
	t.Parallel()
	const ttl = 30 * time.Second
	s := startServer(t, 3)
	l := acquire(t, open(t, s.URL(), store.WithTTL(ttl)), "id")
	for _, fault := range []struct {
		do, undo func(*servers.EtcdMember) error
	}{
		{(*servers.EtcdMember).Crash, (*servers.EtcdMember).Start},
		{(*servers.EtcdMember).Freeze, (*servers.EtcdMember).Thaw},
	} {
		leader := leaderOf(t, s)
		must(t, fault.do(leader))
		for since := time.Now(); l.Expires().Before(since.Add(ttl)); time.Sleep(10 * time.Millisecond) {
			if l.Err() != nil {
				t.Fatalf("without the leader the lease is lost: %v", l.Err())
			}
		}
		must(t, fault.undo(leader))
	}
}

// leaderOf waits for the end of an election, which a busy machine may have at any time.
func leaderOf(t *testing.T, s *servers.Etcd) *servers.EtcdMember {
	t.Helper()
	for client := admin(t, s); ; time.Sleep(20 * time.Millisecond) { // no member says when
		for _, m := range s.Members {
			if status, err := client.Status(t.Context(), m.Addr); err == nil && status.Leader != 0 && status.Leader == status.Header.MemberId {
				return m
			}
		}
	}
}

// The member that is left would keep the connection, and tell of nothing.
func TestAWatchWithoutALeaderEnds(t *testing.T) {
	t.Parallel()
	server := startServer(t, 3)
	s := openStore(t, server.URL())
	defer s.Close()
	w := storetest.Watch(t, s)
	must(t, server.Members[0].Crash())
	must(t, server.Members[1].Crash())
	w.AwaitEnd()
}

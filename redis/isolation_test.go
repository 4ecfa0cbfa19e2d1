//go:build unix

package redis_test

import (
	"log/slog"
	"strings"
	"testing"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/servers"
	"highlander/redis"
	"highlander/store"
)

// A frozen replica stays connected, as it does after a netsplit.
func TestHolderStopsWithoutAReplicaAndMostSentinels(t *testing.T) {
	t.Parallel()
	d := startSentinels(t)
	d.others[0].do(t, "SENTINEL", "SET", "main", "down-after-milliseconds", 1000)
	log := new(logBuffer)
	node, err := redis.Open(url(strings.Join(d.otherAddrs(), ","), "highlander"), store.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
	must(t, err)
	closeLater(t, node)
	lease := acquire(t, node)

	for _, s := range d.others[1:] {
		must(t, s.Crash())
	}
	log.await(t, "no majority of the Sentinels answers")
	awaitRenewals(t, d.primary, "highlander")
	await(t, "the replica counts", func() bool { return node.Store().(hooks.Monitored).Isolation() == hooks.Isolation{} })

	must(t, d.replica.Freeze())
	log.await(t, "running no child")
	<-lease.Done()
	if cause := lease.(hooks.Lease).LossCause(); cause != servererr.Isolated {
		t.Errorf("the cause of the loss is %q", cause)
	}
	must(t, lease.Release(t.Context()))

	must(t, d.replica.Thaw())
	if next := acquire(t, node); next.Token() <= lease.Token() {
		t.Errorf("token %d follows %d", next.Token(), lease.Token())
	}
}

// In each case the primary has lost its replica, and a node starts that reaches one Sentinel.
func TestOnlyASilentMajorityOfSentinelsIsolatesAPrimary(t *testing.T) {
	redis.SetAnswerGrace(t, patience)
	primary := startServer(t, strings.Fields("--user limited on >secret "+rights+" -info")...)
	known := func(kind, addr string) string {
		return "sentinel known-" + kind + " main " + strings.Replace(addr, ":", " ", 1)
	}
	peer := func(id, addr string) string { return known("sentinel", addr) + " " + strings.Repeat(id, 40) }
	replica, silent1, silent2 := known("replica", servers.FreeAddr()), peer("a", servers.FreeAddr()), peer("b", servers.FreeAddr())
	locked := peer("c", startSentinel(t, "requirepass rotated").addr())

	for name, c := range map[string]struct {
		user       string
		config     []string
		isIsolated bool
	}{
		"two of three are silent": {"app", []string{replica, silent1, silent2}, true},
		"one of two is silent":    {"app", []string{replica, silent1}, false},
		"no replica to promote":   {"app", []string{silent1, silent2}, false},
		"no right to INFO":        {"limited", []string{replica, silent1, silent2}, false},
		"no right to the setting": {"app", []string{replica, silent1, silent2, "user app on >secret +sentinel|get-master-addr-by-name +sentinel|sentinels"}, false},
		"a rejected password":     {"app", []string{replica, silent1, locked}, false},
	} {
		t.Run(name, func(t *testing.T) {
			sentinel := startSentinel(t, append([]string{monitor("main", primary)}, c.config...)...)
			s := openStore(t, "redis+sentinel://"+c.user+":secret@"+sentinel.addr()+"/main")
			closeLater(t, s)
			must(t, s.Swap(t.Context(), store.Record{Key: "absent"}))
			found := s.(hooks.Monitored).Isolation()
			if got := found.FailOverAfter > 0; got != c.isIsolated {
				t.Errorf("it finds %+v; isolated: %t, want %t", found, got, c.isIsolated)
			}
		})
	}
}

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

// In each case a node starts that reaches one Sentinel.
func TestPrimaryNeedsAllReplicasWhileMostSentinelsAreSilent(t *testing.T) {
	redis.SetAnswerGrace(t, patience)
	users := strings.Fields("--user harmless on >secret ~* &* +@all -@dangerous --user blind on >secret " + rights + " -info")
	alone := startServer(t, users...)
	d := deployment{primary: startServer(t, append(users, replicaOptions...)...), replica: startServer(t, replicaOptions...)}
	d.replica.do(t, "CONFIG", "SET", "replica-announce-ip", hostOf(d.replica))
	d.replica.do(t, "REPLICAOF", hostOf(d.primary), portOf(d.primary))
	d.awaitReplication(t)

	near, far := known("replica", d.replica.addr()), known("replica", servers.FreeAddr())
	silent1, silent2 := knownSentinel("a", servers.FreeAddr()), knownSentinel("b", servers.FreeAddr())
	locked := knownSentinel("c", startSentinel(t, "requirepass rotated").addr())
	silent3 := knownSentinel("d", servers.FreeAddr())
	const noList = "user app on >secret +sentinel|get-master-addr-by-name +sentinel|master +sentinel|sentinels"

	for name, c := range map[string]struct {
		primary    redisServer
		user       string
		config     []string
		isIsolated bool
	}{
		"two of three are silent":       {alone, "app", []string{far, silent1, silent2}, true},
		"one of two is silent":          {alone, "app", []string{far, silent1}, false},
		"no replica to promote":         {alone, "app", []string{silent1, silent2}, false},
		"a rejected password":           {alone, "app", []string{far, silent1, locked}, false},
		"a refusal beside a majority":   {alone, "app", []string{far, silent1, silent2, silent3, locked}, true},
		"all replicas are there":        {d.primary, "app", []string{near, silent1, silent2}, false},
		"one of two replicas":           {d.primary, "app", []string{near, far, silent1, silent2}, true},
		"no right to list the replicas": {d.primary, "app", []string{near, far, silent1, silent2, noList}, true},
		"no INFO, and no replica":       {alone, "harmless", []string{far, silent1, silent2}, true},
		"no INFO, and one of two":       {d.primary, "harmless", []string{near, far, silent1, silent2}, true},
		"no INFO, and all replicas":     {d.primary, "harmless", []string{near, silent1, silent2}, false},
		"neither INFO nor WAIT":         {d.primary, "blind", []string{near, silent1, silent2}, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := openBehind(t, startSentinel(t, append([]string{monitor("main", c.primary)}, c.config...)...), c.user)
			if !c.isIsolated && c.primary == d.primary { // the replica can be late on a busy machine
				await(t, "the replica counts", func() bool { return !isIsolated(t, s) })
			} else if got := isIsolated(t, s); got != c.isIsolated {
				t.Errorf("isolated: %t, want %t", got, c.isIsolated)
			}
		})
	}

	t.Run("the first record waits for the count", func(t *testing.T) {
		s := openBehind(t, startSentinel(t, monitor("main", alone), far, silent1, silent2), "harmless")
		written := make(chan error, 1)
		go func() { written <- s.Swap(t.Context(), store.Record{Key: "first", Value: "stored"}) }()
		await(t, "the record is stored", func() bool { return alone.says(t, "stored", "HGET", "highlander", "first") })
		if s.(hooks.Monitored).Isolation() == (hooks.Isolation{}) {
			t.Error("the record could begin a lease on an isolated primary")
		}
		must(t, <-written)
	})

	// The replica has acknowledged all earlier writes, and this one changes no record.
	t.Run("no INFO, and a silent replica", func(t *testing.T) {
		s := openBehind(t, startSentinel(t, monitor("main", d.primary), near, silent1, silent2), "harmless")
		await(t, "the replica counts", func() bool { return !isIsolated(t, s) })
		must(t, d.replica.Freeze())
		if !isIsolated(t, s) {
			t.Error("the replica still counts")
		}
	})
}

// No Sentinel is left to ask once the netsplit has begun.
func TestReplicaThatWasAddedLaterCounts(t *testing.T) {
	t.Parallel()
	primary := startServer(t, replicaOptions...)
	sentinel := startSentinel(t, monitor("main", primary))
	log := new(logBuffer)
	node, err := redis.Open(url(sentinel.addr(), "highlander"), store.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
	must(t, err)
	closeLater(t, node)
	acquire(t, node)

	replica := startServer(t, append([]string{"--replicaof", hostOf(primary), portOf(primary)}, replicaOptions...)...)
	deployment{primary: primary, replica: replica}.awaitReplication(t)
	sentinel.do(t, "SENTINEL", "RESET", "main") // it would look for replicas only every 10 s
	await(t, "the node knows the replica", func() bool { return redis.KnownReplicas(t, node) == 1 })

	must(t, sentinel.Crash())
	must(t, replica.Crash())
	log.await(t, "running no child")
}

// known returns the line by which a Sentinel remembers a server.
func known(kind, addr string) string {
	return "sentinel known-" + kind + " main " + strings.Replace(addr, ":", " ", 1)
}

func knownSentinel(id, addr string) string {
	return known("sentinel", addr) + " " + strings.Repeat(id, 40)
}

func openBehind(t *testing.T, sentinel redisServer, user string) store.Store {
	t.Helper()
	s := openStore(t, "redis+sentinel://"+user+":secret@"+sentinel.addr()+"/main")
	closeLater(t, s)
	return s
}

// isIsolated reports what a write finds.
func isIsolated(t *testing.T, s store.Store) bool {
	t.Helper()
	must(t, s.Swap(t.Context(), store.Record{Key: "absent"}))
	return s.(hooks.Monitored).Isolation().FailOverAfter > 0
}

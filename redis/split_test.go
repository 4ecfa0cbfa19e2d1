//go:build unix

package redis_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/redis"
	"highlander/store"
)

// logBuffer collects the log of a node.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}

func (b *logBuffer) await(t *testing.T, text string) {
	t.Helper()
	await(t, "the log says "+text, func() bool { return b.count(text) > 0 })
}

// openHolder returns the log of a node that holds a lease, and renews it often.
func openHolder(t *testing.T, url string) *logBuffer {
	t.Helper()
	log := new(logBuffer)
	node, err := redis.Open(url, store.WithTTL(2*time.Minute), store.WithLogger(slog.New(slog.NewTextHandler(log, nil))),
		func(o *store.Options) { o.RenewInterval = 200 * time.Millisecond })
	must(t, err)
	closeLater(t, node)
	acquire(t, node)
	return log
}

// awaitRenewals waits until the hash on a server has changed twice.
func awaitRenewals(t *testing.T, server redisServer, hash string) {
	t.Helper()
	for range 2 {
		before := server.try(t, "HGET", hash, ".n").Val()
		await(t, hash+" is renewed on "+server.addr(), func() bool { return server.try(t, "HGET", hash, ".n").Val() != before })
	}
}

// The servers are cut off from each other by their ACLs, so that the nodes still reach all.
func TestNodesFollowTheMajorityOfSplitSentinels(t *testing.T) {
	t.Parallel()
	d := startSentinels(t)
	cutOff, majority := d.others[0], d.others[1:]
	for _, s := range []redisServer{d.primary, d.replica} {
		s.do(t, "ACL", "SETUSER", "minority", "on", ">secret", "&*", "+@all")
	}
	cutOff.do(t, "SENTINEL", "SET", "main", "auth-user", "minority", "auth-pass", "secret")
	cutOff.do(t, "ACL", "SETUSER", "default", "-publish")
	d.replica.do(t, "ACL", "SETUSER", "minority", "-@all", "resetchannels")
	d.replica.do(t, "CLIENT", "KILL", "TYPE", "pubsub")

	for _, s := range majority {
		s.do(t, "CLIENT", "PAUSE", 100) // so that the other one answers first
	}
	logs := map[string]*logBuffer{
		"highlander:all": openHolder(t, url(strings.Join(d.otherAddrs(), ","), "highlander:all")),
		"highlander:one": openHolder(t, url(cutOff.addr(), "highlander:one")),
	}

	d.awaitReplication(t)
	d.primary.do(t, "ACL", "SETUSER", "default", "-@all")
	for _, s := range majority {
		s.do(t, "SENTINEL", "SET", "main", "down-after-milliseconds", 1000)
	}
	await(t, "the replica is promoted", func() bool { return d.replica.says(t, "role:master", "INFO", "replication") })
	for hash, log := range logs {
		awaitRenewals(t, d.replica, hash)
		log.await(t, "Sentinels disagree")
	}
	if !cutOff.says(t, hostOf(d.primary)+" "+portOf(d.primary), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main") {
		t.Fatal("the Sentinel was not cut off")
	}

	openHolder(t, url(cutOff.addr(), "highlander:late"))
	awaitRenewals(t, d.replica, "highlander:late")

	// The outdated Sentinel must not win when it has half of the answers, or all of them.
	must(t, majority[0].Crash())
	for _, log := range logs {
		log.await(t, "answered=2 known=3")
	}
	must(t, majority[1].Crash())
	d.replica.do(t, "CLIENT", "KILL", "TYPE", "pubsub") // each node has to search again
	for hash := range logs {
		await(t, hash+" is watched on the new primary", func() bool { return d.replica.says(t, hash, "PUBSUB", "CHANNELS") })
		awaitRenewals(t, d.replica, hash)
	}
}

func TestHighestEpochDecidesWithoutAMajority(t *testing.T) {
	redis.SetAnswerGrace(t, patience)
	primary, former := startServer(t), startServer(t)
	outdated := startSentinel(t, monitor("main", former))
	current := startSentinel(t, monitor("main", primary), "sentinel config-epoch main 1")
	current.do(t, "CLIENT", "PAUSE", 300) // so that the outdated one answers first

	s := openStore(t, "redis://app:secret@"+outdated.addr()+","+current.addr())
	closeLater(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "written"}))
	if !primary.says(t, "written", "HGET", "highlander", "a") {
		t.Error("the record is not on the primary with the highest epoch")
	}
}

func TestWatchRestartsWhileAllSentinelsAreDown(t *testing.T) {
	t.Parallel()
	primary := startServer(t)
	sentinel := startSentinel(t, monitor("main", primary))
	s := openStore(t, url(sentinel.addr(), "highlander"))
	closeLater(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "written"}))
	must(t, sentinel.Crash())

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := s.Watch(ctx, func(store.Changes) { cancel() }); ctx.Err() == nil {
		t.Errorf("Watch has not begun: %v", err)
	}
}

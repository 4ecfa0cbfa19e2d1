//go:build unix

package redis_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	client "github.com/redis/go-redis/v9"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/redis"
	"highlander/store"
)

// deployment is a primary that has the records, its replica, and the servers that arrange
// a fail-over: Sentinels, or the other primaries of a Redis Cluster.
type deployment struct {
	primary, replica redisServer
	others           []redisServer
}

// replicaOptions let a replica synchronize at once, and keep a slow disk from causing a fail-over.
var replicaOptions = strings.Fields("--repl-diskless-sync-delay 0 --appendonly no")

func startSentinel(t *testing.T, config ...string) redisServer {
	t.Helper()
	s, err := servers.StartRedisSentinel(config...)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return redisServer{s}
}

// monitor returns the line by which a Sentinel monitors a primary.
func monitor(name string, primary redisServer) string {
	return fmt.Sprintf("sentinel monitor %s %s 2", name, strings.Replace(primary.addr(), ":", " ", 1))
}

// starter starts a server with more arguments, or a Sentinel with the lines of its configuration.
type starter func(t *testing.T, settings ...string) redisServer

func startPlainServer(t *testing.T, args ...string) redisServer { return startServer(t, args...) }

func startSentinels(t *testing.T) deployment {
	return startSentinelsWith(t, startPlainServer, startSentinel)
}

func startSentinelsWith(t *testing.T, startServer, startSentinel starter) (d deployment) {
	t.Helper()
	d.primary, d.replica = startServer(t, replicaOptions...), startServer(t, replicaOptions...)
	for _, s := range []redisServer{d.primary, d.replica} {
		s.do(t, "CONFIG", "SET", "replica-announce-ip", hostOf(s))
	}
	d.replica.do(t, "REPLICAOF", hostOf(d.primary), portOf(d.primary))
	d.awaitReplication(t)
	for range 3 {
		// A primary that is slow on a busy machine must not be replaced before the test has begun.
		d.others = append(d.others, startSentinel(t, monitor("main", d.primary),
			"sentinel down-after-milliseconds main 600000", "sentinel failover-timeout main 3000"))
	}
	for _, s := range d.others {
		await(t, "the Sentinels know each other and the replica", func() bool {
			return s.says(t, "slaves=1,sentinels=3", "INFO") || s.says(t, "replicas=1,sentinels=3", "INFO")
		})
	}
	return d
}

func startRedisCluster(t *testing.T) deployment { return startRedisClusterWith(t, startPlainServer) }

func startRedisClusterWith(t *testing.T, startServer starter) (d deployment) {
	t.Helper()
	var nodes []redisServer
	for range 4 {
		node := startServer(t, append(strings.Fields("--cluster-enabled yes --cluster-replica-validity-factor 0"), replicaOptions...)...)
		node.do(t, "CONFIG", "SET", "cluster-announce-ip", hostOf(node))
		nodes = append(nodes, node)
	}
	d = deployment{primary: nodes[0], replica: nodes[1], others: nodes[2:]}
	d.others[0].do(t, "CLUSTER", "ADDSLOTS", 0)
	d.others[1].do(t, "CLUSTER", "ADDSLOTS", 1)
	addSlots := []any{"CLUSTER", "ADDSLOTS"} // Redis 6.2 has no ADDSLOTSRANGE
	for slot := 2; slot < 16384; slot++ {
		addSlots = append(addSlots, slot)
	}
	d.primary.do(t, addSlots...) // all keys of the tests
	for i, node := range nodes {
		node.do(t, "CLUSTER", "SET-CONFIG-EPOCH", i+1)
	}
	for i, node := range nodes {
		for _, other := range nodes[:i] {
			other.do(t, "CLUSTER", "MEET", hostOf(node), portOf(node))
		}
	}

	id := d.primary.try(t, "CLUSTER", "MYID").Val()
	await(t, "the replica knows its primary", func() bool { return d.replica.try(t, "CLUSTER", "REPLICATE", id).Err() == nil })
	for _, node := range nodes {
		await(t, "the cluster is up", func() bool {
			return node.says(t, "cluster_state:ok", "CLUSTER", "INFO") && node.says(t, fmt.Sprint("slave ", id), "CLUSTER", "NODES")
		})
	}
	d.awaitReplication(t)
	return d
}

func hostOf(s redisServer) string { return s.addr()[:strings.Index(s.addr(), ":")] }
func portOf(s redisServer) string { return s.addr()[strings.Index(s.addr(), ":")+1:] }

// awaitReplication waits until the replica has all that was written so far.
func (d deployment) awaitReplication(t *testing.T) {
	t.Helper()
	mark := fmt.Sprint("mark-", time.Now().UnixNano())
	d.primary.do(t, "SET", "{highlander}"+mark, 1)
	await(t, "the replica is up to date", func() bool { return d.replica.says(t, mark, "KEYS", "*") })
}

func (d deployment) otherAddrs() (addrs []string) {
	for _, s := range d.others {
		addrs = append(addrs, s.addr())
	}
	return addrs
}

// opener opens a node on the key prefix.
type opener func(prefix string, opts ...store.Option) (*store.Cluster, error)

func byURL(url string) opener {
	return func(prefix string, opts ...store.Option) (*store.Cluster, error) {
		if strings.Contains(url, "?") {
			return redis.Open(url+"&prefix="+prefix, opts...)
		}
		return redis.Open(url+"?prefix="+prefix, opts...)
	}
}

func byClient(t *testing.T, program client.UniversalClient) opener {
	closeLater(t, program)
	return func(prefix string, opts ...store.Option) (*store.Cluster, error) {
		return redis.New(program, prefix, opts...)
	}
}

// writesTo reports whether a new lease of a node appears in a hash on a server.
func writesTo(t *testing.T, node *store.Cluster, server redisServer, hash string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	lease, err := node.Acquire(ctx, "probe", highlander.AcquireOptions{})
	must(t, err)
	defer func() { _ = lease.Release(ctx) }()
	return server.says(t, fmt.Sprint(`"token":`, lease.Token()), "HGET", hash, "id/probe")
}

// checkFailOver checks, for each way to connect, that a lease outlasts the fail-over and is then
// renewed on the new primary, and that the lease of a node with a short TTL is handed over there.
func (d deployment) checkFailOver(t *testing.T, openers []opener, fail func()) {
	t.Helper()
	node := func(open opener, prefix string, ttl time.Duration) *store.Cluster {
		c, err := open(prefix, store.WithTTL(ttl), store.WithLogger(suite.Logger()), func(o *store.Options) { o.RenewInterval = 500 * time.Millisecond })
		must(t, err)
		closeLater(t, c)
		return c
	}
	var checks []func()
	for i, open := range openers {
		long, short := fmt.Sprint("highlander:long:", i), fmt.Sprint("highlander:short:", i)
		kept := acquire(t, node(open, long, 2*time.Minute))
		first, second := node(open, short, 4*time.Second), node(open, short, 4*time.Second)
		token := acquire(t, first).Token()
		await(t, short+" is watched", func() bool { // with this TTL, a login may time out on a busy machine
			_, err := second.Holders(t.Context())
			return err == nil
		})

		checks = append(checks, func() {
			before, promoted := d.replica.try(t, "HGET", long, ".n").Val(), time.Now()
			await(t, long+" is renewed on the new primary", func() bool {
				n := d.replica.try(t, "HGET", long, ".n").Val()
				return kept.Err() != nil || n != nil && n != before && kept.Expires().After(promoted.Add(2*time.Minute*98/100))
			})
			if err := kept.Err(); err != nil {
				t.Errorf("%s: the lease was lost: %v", long, err)
			}

			// Each node notices the fail-over by itself, and until then an old primary may serve it.
			await(t, short+" is used on the new primary", func() bool { return writesTo(t, second, d.replica, short) })
			_ = first.Close() // its lease may have run out
			next := acquire(t, second).Token()
			if next <= token || !d.replica.says(t, fmt.Sprint(`"token":`, next), "HGET", short, "id/worker") {
				t.Errorf("%s: the token %d follows %d, and the new primary has %v", short, next, token, d.replica.try(t, "HGETALL", short))
			}
		})
	}

	d.awaitReplication(t)
	fail()
	await(t, "the replica is promoted", func() bool { return d.replica.says(t, "role:master", "INFO", "replication") })
	for _, check := range checks {
		check()
	}
}

func TestSentinelFailOver(t *testing.T) {
	t.Parallel()
	detectQuickly := func(t *testing.T, sentinels []redisServer) {
		for _, s := range sentinels {
			s.do(t, "SENTINEL", "SET", "main", "down-after-milliseconds", 1000)
		}
	}

	t.Run("the primary is killed", func(t *testing.T) {
		t.Parallel()
		d := startSentinels(t)
		d.checkFailOver(t, []opener{byURL("redis+sentinel://app:secret@" + strings.Join(d.otherAddrs(), ",") + "/main")}, func() {
			must(t, d.primary.Crash())
			detectQuickly(t, d.others)
		})
	})

	t.Run("the primary and the only Sentinel of the URL hang", func(t *testing.T) {
		t.Parallel()
		d := startSentinels(t)
		d.checkFailOver(t, []opener{byURL("redis://app:secret@" + d.others[0].addr())}, func() {
			must(t, d.primary.Freeze())
			must(t, d.others[0].Freeze())
			detectQuickly(t, d.others[1:])
		})
	})

	// No write fails, and no connection breaks: only the Sentinels know.
	t.Run("the old primary goes on", func(t *testing.T) {
		t.Parallel()
		d := startSentinels(t)
		d.checkFailOver(t, []opener{byURL("valkey://app:secret@" + strings.Join(d.otherAddrs(), ","))}, func() {
			d.primary.do(t, "ACL", "SETUSER", "default", "-replicaof", "-slaveof", "-client", "-failover")
			await(t, "the fail-over begins", func() bool { return d.others[0].try(t, "SENTINEL", "FAILOVER", "main").Err() == nil })
		})
	})
}

func TestRedisClusterFailOver(t *testing.T) {
	t.Parallel()
	detectQuickly := func(t *testing.T, d deployment) {
		for _, node := range append(slices.Clone(d.others), d.replica) {
			node.do(t, "CONFIG", "SET", "cluster-node-timeout", 2000)
		}
	}

	t.Run("the primary is killed", func(t *testing.T) {
		t.Parallel()
		d := startRedisCluster(t)
		d.checkFailOver(t, []opener{
			byURL("redis+cluster://app:secret@" + strings.Join(d.otherAddrs(), ",")),
			byClient(t, client.NewClusterClient(&client.ClusterOptions{Addrs: d.otherAddrs()})),
		}, func() {
			must(t, d.primary.Crash())
			detectQuickly(t, d)
		})
	})

	t.Run("the only node of the URL hangs", func(t *testing.T) {
		t.Parallel()
		d := startRedisCluster(t)
		d.checkFailOver(t, []opener{byURL("redis://app:secret@" + d.primary.addr())}, func() {
			must(t, d.primary.Freeze())
			detectQuickly(t, d)
		})
	})

	t.Run("CLUSTER FAILOVER", func(t *testing.T) {
		t.Parallel()
		d := startRedisCluster(t)
		d.checkFailOver(t, []opener{byURL("redis://app:secret@" + d.replica.addr())}, func() { d.replica.do(t, "CLUSTER", "FAILOVER", "FORCE") })
	})
}

func TestSentinelSettings(t *testing.T) {
	t.Parallel()
	primary, other := startServer(t), startServer(t)
	open := startSentinel(t, monitor("main", primary))
	locked := startSentinel(t, "requirepass secret-of-sentinel", monitor("main", primary), monitor("other", other),
		"user app on >secret +sentinel|get-master-addr-by-name +sentinel|master +sentinel|sentinels",
		"user noSetting on >secret +sentinel|get-master-addr-by-name +sentinel|sentinels",
		"user noPeers on >secret +sentinel|get-master-addr-by-name +sentinel|master")

	handOver(t,
		"redis://app:secret@"+primary.addr()+"/1",
		"redis://app:secret@"+open.addr()+"/1",
		"redis+sentinel://app:secret@"+locked.addr()+"/main/1",
		"redis://:secret-of-sentinel@"+locked.addr()+"/1?master_name=main&username=app&password=secret",
		"redis+sentinel://app:secret@"+servers.FreeAddr()+","+open.addr()+"/1",
	)
	checkErrors(t, map[string]string{
		"redis://:secret-of-sentinel@" + locked.addr():                 `monitors the masters ["main" "other"]; name one with master_name=`,
		"redis://app:secret@" + locked.addr():                          "cannot list the masters of the Sentinel; name one with master_name=",
		"redis+sentinel://noSetting:secret@" + locked.addr() + "/main": "+sentinel|master +sentinel|sentinels",
		"redis+sentinel://noPeers:secret@" + locked.addr() + "/main":   "+sentinel|master +sentinel|sentinels",
		"redis://" + locked.addr():                                     "check the user and the password",
		"redis+sentinel://" + open.addr() + "/mymaster":                `knows no master "mymaster"; it monitors ["main"]`,
		"redis+cluster://app:secret@" + open.addr():                    "runs in sentinel mode, not in cluster mode",
		"redis+sentinel://app:secret2@" + open.addr() + "/main":        "check the user and the password",
	})
}

func TestMostSentinelsDecide(t *testing.T) {
	redis.SetAnswerGrace(t, patience)
	primary, former := startServer(t), startServer(t)
	outdated := startSentinel(t, monitor("main", former))
	current := []redisServer{startSentinel(t, monitor("main", primary)), startSentinel(t, monitor("main", primary))}
	for _, s := range current {
		s.do(t, "CLIENT", "PAUSE", 300) // so that the outdated one answers first
	}

	s := openStore(t, "redis://app:secret@"+outdated.addr()+","+current[0].addr()+","+current[1].addr())
	closeLater(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "written"}))
	if !primary.says(t, "written", "HGET", "highlander", "a") {
		t.Error("the record is not on the primary that two of three Sentinels name")
	}
}

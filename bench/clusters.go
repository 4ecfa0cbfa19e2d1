package main

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/etcd"
	"highlander/gossip"
	"highlander/internal/fleet"
	"highlander/internal/sys/lifefile"
	"highlander/kubernetes"
	"highlander/mysql"
	"highlander/nats"
	"highlander/postgres"
	"highlander/redis"
	"highlander/store"
)

// Who competes, if it is not the library highlander.
const (
	command        = "highlander run"
	checkedCommand = "highlander run with a health check"
	checkedLibrary = "the library with a health check"
	plainLibrary   = "the library"
	newestLibrary  = "the library with WithPriorityNewest"
	polling        = "polling"
	advisoryLock   = "pg_advisory_lock"
	mysqlLock      = "GET_LOCK"
	redsyncMutex   = "redsync"
	election       = "concurrency.Election"
	leaderElection = "leaderelection"
)

// peers are what users would take instead of highlander, and highlander with more options.
var peers = map[string]fleet.Peer{
	checkedLibrary: runChecked,
	plainLibrary:   withOptions(),
	newestLibrary:  withOptions(highlander.WithPriorityNewest()),
	polling:        pollLock,
	advisoryLock:   waitForLock,
	mysqlLock:      getLock,
	redsyncMutex:   redsyncLock,
	election:       campaign,
	leaderElection: elect,
	cronLibrary:    serveCron,
	gocronLocker:   serveGocron,
}

// open opens a cluster on a server, by the scheme of its URL.
var open = map[string]func(url string, opts ...store.Option) (*store.Cluster, error){
	"postgres":   postgres.Open,
	"mysql":      mysql.Open,
	"etcd":       etcd.Open,
	"kubernetes": kubernetes.Open,
	"nats":       nats.Open,
	"redis":      redis.Open,
	"rediss":     redis.Open,
}

func openURL(url string, opts ...store.Option) (*store.Cluster, error) {
	scheme, _, _ := strings.Cut(url, "://")
	return open[scheme](url, opts...)
}

// apartPrefix comes before the URL of nodes whose two standbys act as if they were on other hosts.
const apartPrefix = "apart+"

// openServer opens the node of a process.
func openServer(url, name string) (highlander.Cluster, error) {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	url, isApart := strings.CutPrefix(url, apartPrefix)
	if isApart && (name == "node-2" || name == "node-3") {
		lifefile.Base = ""
	}
	return openURL(url, store.WithName(name), store.WithLogger(log))
}

// openNode opens a node on a server or, without a URL, in an embedded cluster of its own for id.
func openNode(ctx context.Context, url, id string) (highlander.Cluster, error) {
	if url == "" {
		return gossip.Join(ctx, gossip.Config{Label: id, Logger: quiet})
	}
	return openServer(url, "")
}

// cluster is where nodes compete.
type cluster struct {
	name, title  string
	start        func() (*server, error)
	measurements []measurement
	noBaseline   bool // older commands do not support it
}

const (
	ms           = time.Millisecond
	restartDelay = 100 * ms // the default of systemd
)

// handOver measures the time from the end of the child on a node that stops to its next start.
func handOver(name, title, who string, rest time.Duration) measurement {
	return measurement{name: name, title: title, who: who, ids: 1, rest: rest, do: (*fleet.Fleet).Stop}
}

// kill measures the time from a kill -9 to the next start of the child.
func kill(name, title, who string, rest time.Duration) measurement {
	return measurement{name: name, title: title, who: who, ids: 1, rest: rest, do: (*fleet.Fleet).Kill}
}

// crashes returns the rows for a kill -9 of a Go program on a server.
func crashes() []measurement {
	const title = "`kill -9` of the holder"
	restart := kill("restart", title+", which is restarted after 0.1 s; standbys on other hosts", "", 1000*ms)
	restart.apart, restart.restartAfter = true, restartDelay
	remote := kill("kill-remote", title+", which is not restarted; standbys on other hosts", "", 1000*ms)
	remote.apart = true
	return []measurement{kill("kill", title+"; standbys on the same host", "", 1000*ms), restart, remote}
}

// common returns what is measured on each cluster.
func common(rest time.Duration) []measurement {
	return []measurement{
		handOver("hand-over", "graceful hand-over: end of the child to its start elsewhere", "", rest),
		handOver("command", "end of a command of `highlander run`, to the first line of the next one", command, 500*ms),
		kill("run", "`kill -9` of `highlander run`, to the first line of the next command", command, 2000*ms),
		{name: "health", title: "last failed health check, to the start of the child elsewhere", who: checkedLibrary, ids: 1, rest: 500 * ms},
		{name: "health", title: "last failed `--health-cmd`, to the first line of the next command", who: checkedCommand, ids: 1, rest: 500 * ms},
	}
}

// outages returns the rows for the outages that a child survives. who continues their titles.
func outages(name, who string, compete fleet.Peer) []measurement {
	return []measurement{
		{name: name, title: "longest outage that stops no child" + who + ": the server hangs", figure: outage{(*relay).hang, compete}.measure},
		{name: name, title: "longest outage that stops no child" + who + ": the server refuses connections", figure: outage{(*relay).refuse, compete}.measure},
	}
}

// onServer returns what is measured on each server, and what only some have. The many ids come
// last, as a server keeps their records.
func onServer(more ...measurement) []measurement {
	return slices.Concat(common(500*ms), crashes(), more, outages("outage", "", library), comebackRows(), cronRows(), crowdRows(),
		[]measurement{{name: "1000", title: "1,000 ids start on one node", ids: 1000}})
}

// onOwnServer returns a row for a figure that needs a server without the records of other rows.
func onOwnServer(name, title string, f figure) measurement {
	return measurement{name: name, title: title, figure: f, ownServer: true}
}

// placement returns the rows on where ids run, and what they cost in memory.
func placement() []measurement {
	return []measurement{
		onOwnServer("landing", "where 10,000 ids run, on three nodes that start a second apart", landing(10_000, false)),
		onOwnServer("spread", "where 10,000 ids run with `WithSpread`", landing(10_000, true)),
		onOwnServer("deploy", "moves in a rolling deploy of five replicas", rollingDeploy(plainLibrary)),
		onOwnServer("deploy-newest", "moves in such a deploy with `WithPriorityNewest`", rollingDeploy(newestLibrary)),
		onOwnServer("memory", "live memory per id and node, 10,000 ids on three nodes", liveMemory(10_000)),
	}
}

// besideOthers returns the rows for the cost of ids that do not change.
func besideOthers() []measurement {
	return []measurement{
		onOwnServer("beside-10", "hand-over beside 10 other ids", handOverBeside(10)),
		onOwnServer("beside-10000", "hand-over beside 10,000 other ids", handOverBeside(10_000)),
		onOwnServer("beside-30000", "hand-over beside 30,000 other ids", handOverBeside(30_000)),
		onOwnServer("beside-100000", "hand-over beside 100,000 other ids", handOverBeside(100_000)),
		onOwnServer("idle", "idle CPU of three nodes together, 30,000 ids", idleCPU(30_000)),
	}
}

func embedded() []measurement {
	kill9 := (*fleet.Fleet).Kill
	return slices.Concat(common(20*ms), cronRows(), saveRows(), []measurement{
		kill("kill", "`kill -9` of the holder, which is the coordinator", "", 2000*ms),
		{name: "freeze", title: "SIGSTOP of the holder, with a patience of 2 s", ids: 1, rest: 20 * ms, do: (*fleet.Fleet).Freeze},
		{name: "heal", title: "a netsplit is healed, until one child is left", ids: 1, rest: 20 * ms, do: (*fleet.Fleet).CutOff},
		{name: "1000", title: "1,000 ids start on one node", ids: 1000},
		{name: "1000", title: "1,000 ids are taken over after its kill -9", ids: 1000, rest: 3000 * ms, do: kill9},
		{name: "10000", title: "10,000 ids start on one node", ids: 10_000},
		{name: "10000", title: "10,000 ids are taken over after its kill -9", ids: 10_000, rest: 3000 * ms, do: kill9},
		{name: "100000", title: "100,000 ids start on one node", ids: 100_000},
		{name: "100000", title: "100,000 ids are taken over after its kill -9", ids: 100_000, rest: 10_000 * ms, do: kill9},
		{name: "idle", title: "a node that holds 10,000 ids and does nothing, 10 s after a garbage collection", ids: 10_000, rest: 3000 * ms},
	})
}

// clusters are all that there is to measure.
func clusters() []cluster {
	restartRedsync := kill("restart", "`kill -9` of the holder of a redsync mutex, which is restarted after 0.1 s", redsyncMutex, 2000*ms)
	restartRedsync.restartAfter = restartDelay
	tenThousand := measurement{name: "10000", title: "10,000 ids start on one node", ids: 10_000}
	pollFew := measurement{name: "polling", title: "idle traffic per node and 250 ms, 10 ids", figure: idleTraffic(10), ownServer: true}
	pollMany := measurement{name: "polling", title: "idle traffic per node and 250 ms, 10,000 ids", figure: idleTraffic(10_000), ownServer: true}
	sets := setRows("set", "of a set", cronLibrary)
	all := []cluster{
		{name: "embedded", title: "Embedded", start: noServer, measurements: append(slices.Concat(embedded(), quorumRows(), placement(), embeddedCrowdRows(), directoryRows()), hundredCommands())},
		{name: "postgres", title: "PostgreSQL", start: startPostgres, measurements: slices.Concat(onServer(
			handOver("hand-over", "hand-over with an advisory lock that others try each 300 ms", polling, 500*ms),
			handOver("lock", "hand-over with a blocking `pg_advisory_lock`", advisoryLock, 500*ms),
			kill("kill", "`kill -9` of the holder of an advisory lock that others try each 300 ms", polling, 500*ms),
			kill("lock", "`kill -9` of the holder of a blocking `pg_advisory_lock`", advisoryLock, 500*ms),
			measurement{name: "connections", title: "connections of 30 replicas", figure: connections(""), ownServer: true},
			measurement{name: "connections", title: "connections of 30 replicas with `poll=250ms`", figure: connections("&poll=250ms"), ownServer: true},
		), lockCrowdRows(), failOverRows(), holderCrowdRows(), sets, []measurement{tenThousand, hundredCommands()})},
		{name: "pgbouncer", title: "PostgreSQL through PgBouncer", start: startPgBouncer, noBaseline: true, measurements: append(onServer(pollFew, pollMany), busyTrafficRows()...)},
		{name: "mysql", title: "MySQL or MariaDB", start: startMySQL, noBaseline: true, measurements: append(onServer(
			handOver("lock", "hand-over with `GET_LOCK`", mysqlLock, 500*ms),
			kill("lock", "`kill -9` of the holder of a `GET_LOCK`", mysqlLock, 500*ms),
			pollFew, pollMany,
			binlog(""), binlog(smallBinlog()),
		), busyTrafficRows()...)},
		{name: "etcd", title: "etcd, three members", start: startEtcd, measurements: append(onServer(
			handOver("hand-over", "hand-over with `concurrency.Election`", election, 500*ms),
		), tenThousand)},
		{name: "kubernetes", title: "Kubernetes", start: startKubernetes, measurements: onServer(slices.Concat(
			[]measurement{handOver("hand-over", "hand-over with `leaderelection` of client-go, `ReleaseOnCancel`", leaderElection, 1000*ms)},
			outages("client-go-outage", " of `leaderelection`", elect),
			clientGoCrowdRows(),
		)...)},
		{name: "nats", title: "NATS", start: startNATS, measurements: onServer()},
		{name: "redis", title: "Redis", start: startRedis, measurements: slices.Concat(onServer(
			handOver("redsync", "hand-over with redsync", redsyncMutex, 500*ms),
			restartRedsync,
			kill("redsync", "`kill -9` of the holder of a redsync mutex", redsyncMutex, 2000*ms),
			countRestarts("package `cron`", cronLibrary),
			countRestarts("gocron and a Redis locker", gocronLocker),
		), placement(), besideOthers(), forgottenRows(), holderCrowdRows(), burstRows(), sets, setRows("gocron", "of gocron with a Redis locker", gocronLocker))},
	}
	for i, c := range all {
		if slowServers[c.name] != nil {
			all[i].measurements = append(c.measurements, slowRows(c.name)...)
		}
	}
	return all
}

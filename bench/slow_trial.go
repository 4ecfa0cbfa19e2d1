package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
	"highlander/internal/sys/lifefile"
	"highlander/internal/test/netproxy"
	"highlander/store"
)

var showLogs = flag.Bool("logs", false, "print the nodes' logs on standard error, in the rows on a slow server")

const (
	slowJobs   = 25
	slowPeriod = 10 * time.Second // between their ticks
	loadWindow = 12 * time.Second // in which each of 30 nodes renews, even if it rests
)

// slowTrial is nodes in this process that compete for one long-running child. Each reaches the server
// through its own proxy.
type slowTrial struct {
	*group
	server   *slowServer
	peer     fleet.Peer // nil for highlander
	log      *slog.Logger
	proxies  []*netproxy.Proxy
	counted  []int // connections of each proxy at the last call of takeLogins
	children childLog
	jobs     *runLog // nil without a crontab
}

// try measures one row on a new server.
func (p slowPlan) try(ctx context.Context, row slowRow, size int) (_ string, err error) {
	defer func(base string) { lifefile.Base = base }(lifefile.Base)
	lifefile.Base = "" // as on separate hosts

	s, err := startSlowServer(ctx, p.start)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	t := &slowTrial{group: newGroup(ctx), server: s, peer: p.peer, log: quiet, counted: make([]int, size)}
	defer t.close()
	if *showLogs {
		t.log = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	if row.crontab && p.peer == nil {
		t.jobs = &runLog{delays: map[int64][]time.Duration{}}
	}
	if err := t.startNodes(size); err != nil {
		return "", err
	}

	t.log.Info("bench: the trial begins")
	text, err := row.do(t)
	t.log.Info("bench: the trial has ended")
	if most := t.children.total().most; most > 1 {
		text += fmt.Sprintf("; **%d children at once**", most)
	}
	return text, errors.Join(err, context.Cause(t.ctx))
}

// startNodes lets the first node take all ids, and returns when the others have settled.
func (t *slowTrial) startNodes(size int) error {
	for range size {
		if err := t.addNode(); err != nil {
			return err
		}
		if !t.awaitChild() {
			return errors.Join(errors.New("the child has not started"), context.Cause(t.ctx))
		}
		t.sleep(outageStagger / time.Duration(size))
	}
	t.sleep(5*time.Second + time.Duration(size)*400*ms + rand.N(outageStagger))
	t.takeLogins()
	if t.children.total().lost > 0 {
		return errors.New("the child was stopped before the fault")
	}
	return context.Cause(t.ctx)
}

// awaitChild reports whether the child runs within calmLimit.
func (t *slowTrial) awaitChild() bool {
	for begin := time.Now(); len(t.children.holders()) == 0; t.sleep(100 * ms) {
		if t.ctx.Err() != nil || time.Since(begin) > calmLimit {
			return false
		}
	}
	return true
}

func (t *slowTrial) addNode() error {
	proxy, err := t.server.newProxy()
	if err != nil {
		return err
	}
	t.proxies = append(t.proxies, proxy)
	url, err := t.server.urlAt(proxy.Addr())
	if err != nil {
		return err
	}
	name, m := fmt.Sprint("node-", len(t.proxies)), &member{}
	child := func(ctx context.Context) error {
		t.children.started(m, time.Now())
		<-ctx.Done()
		t.children.stopped(m, time.Now(), t.ctx.Err() == nil)
		return nil
	}
	if t.peer != nil {
		t.running.Go(func() { t.runPeer(url, child) })
	} else {
		t.running.Go(func() { t.cancel(t.runNode(url, name, child)) })
	}
	return nil
}

// runPeer restarts the peer as a service manager would, since it returns when it has lost its lease.
func (t *slowTrial) runPeer(url string, child highlander.ServiceFunc) {
	for t.ctx.Err() == nil {
		ctx, cancel := context.WithCancel(t.ctx)
		err := t.peer(ctx, url, "backup", child)
		cancel()
		t.log.Info("bench: a peer has returned", "error", err)
		t.sleep(restartDelay)
	}
}

func (t *slowTrial) runNode(url, name string, child highlander.ServiceFunc) error {
	log := t.log.With("on", name)
	cluster, err := openURL(url, store.WithName(name), store.WithLogger(log))
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()
	services := []highlander.Service{highlander.Wrap(cluster, highlander.ChildSpec{ID: "backup", Service: child}, highlander.WithLogger(log))}
	if t.jobs != nil {
		for i := range slowJobs {
			services = append(services, cron.Wrap(cluster, cron.Job{ID: fmt.Sprint("job-", i), Schedule: fmt.Sprint("@every ", slowPeriod), Run: t.jobs.run, Logger: log}))
		}
	}
	for _, service := range services {
		t.running.Go(func() { t.cancel(service.Serve(t.ctx)) })
	}
	<-t.ctx.Done()
	return nil
}

// sleep returns early if the trial has failed, which try reports.
func (t *slowTrial) sleep(d time.Duration) { retry.Sleep(t.ctx, d) }

func (t *slowTrial) hang(d time.Duration) error {
	return t.during(d, t.server.process.Freeze, t.server.process.Thaw)
}

func (t *slowTrial) lock(d time.Duration) error { return t.during(d, t.server.lock, t.server.unlock) }

func (t *slowTrial) during(d time.Duration, begin, end func() error) error {
	if err := begin(); err != nil {
		return err
	}
	t.log.Info("bench: the server is blocked")
	defer t.log.Info("bench: the server is no longer blocked")
	t.sleep(d)
	return end()
}

// takeLogins returns how many connections each node has opened since the last call.
func (t *slowTrial) takeLogins() (logins []int) {
	for i, proxy := range t.proxies {
		logins = append(logins, proxy.Accepted()-t.counted[i])
		t.counted[i] += logins[i]
	}
	t.log.Info("bench: new connections", "by-node", logins)
	return logins
}

// load measures the server's load, in cores.
func (t *slowTrial) load() (float64, error) {
	meter := serverMeter{t.server.process, map[int]time.Duration{}}
	before, beforeErr := meter.read()
	t.sleep(loadWindow)
	after, afterErr := meter.read()
	return after.coresSince(before), errors.Join(beforeErr, afterErr)
}

// watchTicks waits for n ticks, and until just before the next. It returns how many of their runs have
// started, and the longest delay.
func (t *slowTrial) watchTicks(n int) (runs int, latest time.Duration) {
	first := time.Now().Truncate(slowPeriod).Add(slowPeriod)
	t.sleep(time.Until(first) + time.Duration(n)*slowPeriod - 500*ms)
	if t.jobs == nil {
		return 0, 0
	}
	delays := t.jobs.ofTicks(first, n)
	return len(delays), slices.Max(append(delays, 0))
}

// runLog records the starts of runs. It is safe for concurrent use.
type runLog struct {
	mu     sync.Mutex
	delays map[int64][]time.Duration // by the Unix time of the tick
}

func (l *runLog) run(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	tick := cron.TickOf(ctx)
	l.delays[tick.Unix()] = append(l.delays[tick.Unix()], time.Since(tick))
	return nil
}

// ofTicks returns the delay of each run of n ticks in a row.
func (l *runLog) ofTicks(first time.Time, n int) (delays []time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range time.Duration(n) {
		delays = append(delays, l.delays[first.Add(i*slowPeriod).Unix()]...)
	}
	return delays
}

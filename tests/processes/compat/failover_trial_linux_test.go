package compat

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/endpoint"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
)

// trial runs a cluster of one release through one fail-over. The nodes connect to the front, which routes new
// connections to the old primary or to its successor. The link is a proxy between the front and the old
// primary, and simulates most of the faults.
type trial struct {
	failOver
	t       *testing.T
	release *release
	site    site
	link    *netproxy.Proxy
	front   interface{ Accepted() int }
	prepare func() // if set, it runs after the cluster has started and before the fault
	script  []step
	nodes   []*process
}

type step struct {
	second int
	do     func()
}

func (tr *trial) at(second int, do func()) { tr.script = append(tr.script, step{second, do}) }

func runTrial(t *testing.T, r *release, f failOver, s site) outcome {
	tr := &trial{failOver: f, t: t, release: r, site: s, link: startLink(t, s.oldAddr)}
	tr.planFault()
	url := s.urlAt(tr.startFront())
	names := f.nodeNames()
	tr.startCluster(url, names)
	if f.lateNode {
		names = append(names, "late")
		tr.at(f.move+1, func() { tr.startNodes(url, "late") })
	}

	var observer *process
	if f.hasPrimary() && !f.staysPrimary() {
		observer = tr.observe(s.newAddr, "-copy-from", s.urlAt(s.oldAddr))
	} else {
		observer = tr.observe(s.oldAddr)
	}

	if tr.prepare != nil {
		tr.prepare()
	}
	time.Sleep(f.stall.phase)

	earlierLogins := tr.front.Accepted()
	began := tr.play()
	o := tr.awaitOutcome(began, names, observer)
	o.logins = tr.front.Accepted() - earlierLogins
	if *failOverLogs {
		for _, p := range tr.nodes {
			text, _ := os.ReadFile(p.path)
			t.Logf("the fault began at %s\n%s", began.Format("15:04:05.000"), text)
		}
	}
	return o
}

func startLink(t *testing.T, upstream string) *netproxy.Proxy {
	proxy, err := netproxy.New(upstream)
	must(t, err)
	t.Cleanup(proxy.Close)
	return proxy
}

func (tr *trial) planFault() {
	switch wake := seconds(tr.wake); tr.fault {
	case dies:
		tr.at(0, tr.link.Close)
	case fallsSilent:
		tr.at(0, tr.link.CutSend)
		tr.at(0, tr.link.CutReceive)
	case isFull:
		tr.at(0, tr.site.fill)
		fallthrough
	case hangs:
		tr.at(0, func() { tr.link.Stall(wake) })
	case stalls:
		tr.at(0, func() { tr.link.Stall(tr.stall.length) })
	case cannotCommit:
		var resume func()
		tr.at(0, func() { resume = tr.site.stopCommits(time.Now().Add(wake)) })
		tr.at(tr.wake, func() { resume() })
	case isSlow:
		tr.at(0, func() { tr.link.SetRoundTrip(300 * time.Millisecond) })
		tr.at(tr.wake, func() { tr.link.SetRoundTrip(0) })
	}
}

// startFront starts the front, adds the move to the script, and returns the address that the nodes connect to.
func (tr *trial) startFront() (addr string) {
	if tr.fault == stalls {
		return tr.startStallFront()
	}
	var move func()
	switch tr.route {
	case nameMoves:
		name := endpoint.NewPair(tr.t, tr.link.Addr(), tr.site.newAddr)
		if tr.fault == fallsSilent {
			tr.at(0, name.Vanish)
		}
		tr.front, addr, move = name, name.Addr, name.Move
	case pgBouncer:
		addr, move = tr.startPooler()
	default:
		addr, move = tr.startProxy()
	}
	if !tr.staysPrimary() {
		tr.at(tr.move, move)
	}
	return addr
}

// startFrontProxy starts the proxy that the nodes connect to, which counts their logins.
func (tr *trial) startFrontProxy(upstream string) *netproxy.Proxy {
	proxy := startLink(tr.t, upstream)
	tr.front = proxy
	return proxy
}

func (tr *trial) startProxy() (addr string, move func()) {
	proxy, nowhere := tr.startFrontProxy(tr.link.Addr()), servers.FreeAddr()
	if tr.route == proxyHolds {
		silent := startLink(tr.t, nowhere)
		silent.CutSend()
		nowhere = silent.Addr()
	}
	if tr.route != proxySwitches {
		tr.at(1, func() { proxy.Redirect(nowhere) })
	}
	return proxy.Addr(), func() { proxy.Redirect(tr.site.newAddr) }
}

// startPooler starts a PgBouncer whose pool has one server connection for each node, as the manual advises. All
// these connections are open, as they are after a busy moment.
func (tr *trial) startPooler() (addr string, move func()) {
	size, name := len(tr.nodeNames()), startLink(tr.t, tr.link.Addr())
	pooler := tr.startPgBouncer(name.Addr(), fmt.Sprint("default_pool_size = ", size), fmt.Sprint("min_pool_size = ", size), "server_connect_timeout = 2")
	if tr.fault == fallsSilent { // PgBouncer cannot open new connections either
		tr.at(0, func() { name.Redirect(servers.FreeAddr()) })
	}
	return tr.startFrontProxy(pooler.Addr).Addr(), func() {
		// When a host name moves, PgBouncer closes each server connection after its transaction. A reload
		// simulates that, but also allows one connection beyond the pool's size. So skip the reload if the old
		// primary is silent: the extra connection would hide that the pool is full of silent connections.
		if name.Redirect(tr.site.newAddr); tr.fault == fallsSilent {
			return
		}
		must(tr.t, pooler.Repoint(&servers.Postgres{Addr: tr.site.newAddr}))
		must(tr.t, syscall.Kill(pooler.PIDs()[0], syscall.SIGHUP))
	}
}

func (tr *trial) startPgBouncer(upstream string, settings ...string) *servers.PgBouncer {
	servers.Need(tr.t, "pgbouncer")
	pooler := startServer(tr.t, func(settings ...string) (*servers.PgBouncer, error) {
		return servers.StartPgBouncer(&servers.Postgres{Addr: upstream}, settings...)
	}, settings...)
	// PgBouncer 1.18 crashes if the server answers a cancel request that pgx has abandoned. Restart PgBouncer
	// after such a crash, as a service manager would.
	wake := max(tr.wake, int(math.Ceil(tr.stall.length.Seconds())))
	tr.at(wake+1, func() {
		if log := pooler.LogTail(200); strings.Contains(log, "bad client state") {
			tr.t.Log("PgBouncer has crashed:", log)
			must(tr.t, pooler.Restart())
		}
	})
	return pooler
}

// startCluster starts the nodes, and waits until the child runs and each node has renewed its session.
func (tr *trial) startCluster(url string, names []string) {
	tr.startNodes(url, names...)
	tr.nodes[0].awaitReports(tr.t, "event start", 1)
	observer := tr.observe(tr.site.oldAddr)
	for _, name := range names {
		observer.awaitReports(tr.t, "event renewal "+name, 2)
	}
	observer.stop(tr.t, syscall.SIGTERM)
}

func (tr *trial) startNodes(url string, names ...string) {
	args := []string{"-url", url, "-name-server", endpoint.ServeNames(tr.t), "-ttl", tr.leaseTime().String(), fmt.Sprint("-own-client=", tr.ownClient)}
	if tr.ridesOut {
		args = append(args, "-ride-out=1m")
	}
	tr.nodes = append(tr.nodes, tr.release.startBinary(tr.t, tr.release.buildProgram(tr.t, "replicas"), append(args, names...)...))
}

// observe starts a process that reports the renewals on a server.
func (tr *trial) observe(addr string, args ...string) *process {
	observer := current.startBinary(tr.t, current.buildProgram(tr.t, "replicas"), append(args, "-url", tr.site.urlAt(addr))...)
	observer.awaitReports(tr.t, "event watching", 1)
	return observer
}

// play runs the script, and returns the time at which the fault began.
func (tr *trial) play() (began time.Time) {
	slices.SortStableFunc(tr.script, func(a, b step) int { return cmp.Compare(a.second, b.second) })
	began = time.Now()
	for _, s := range tr.script {
		if seconds(s.second) < tr.duration() {
			time.Sleep(time.Until(began.Add(seconds(s.second))))
			s.do()
		}
	}
	return began
}

// awaitOutcome waits for the end of the trial. If the old primary never hangs, the trial ends as soon as all nodes
// have been on the successor for long enough that a lease could have expired there.
func (tr *trial) awaitOutcome(began time.Time, names []string, observer *process) outcome {
	outcomeAt := func(end time.Duration) outcome {
		time.Sleep(time.Until(began.Add(end)))
		return outcomeOf(readEvents(tr.t, began, append(tr.nodes, observer)...), names, end)
	}
	for end := seconds(tr.move) + tr.leaseTime(); tr.fault == neverHangs && end < tr.duration(); end += time.Second {
		o := outcomeAt(end)
		hasRecovered := len(o.strays) == 0 && o.children == 1
		if hasRecovered && end > o.arrival+tr.leaseTime()+clearlyLater {
			return o
		}
	}
	return outcomeAt(tr.duration())
}

// event is a line that testdata/replicas has printed.
type event struct {
	kind, node string
	at         time.Duration // since the fault; negative before it
}

func readEvents(t *testing.T, began time.Time, processes ...*process) (events []event) {
	for _, p := range processes {
		for _, line := range p.reports(t, "event") {
			var e event
			var milliseconds int64
			_, err := fmt.Sscan(line, &e.kind, &e.node, &milliseconds)
			must(t, err)
			e.at = time.UnixMilli(milliseconds).Sub(began)
			events = append(events, e)
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return events
}

// outcome is what a trial has recorded since its fault.
type outcome struct {
	overlap, gap time.Duration // the time with several children, and with none
	stops        int
	children     int           // how many run in the end
	logins       int           // the connections that the front has accepted, including cancel requests
	back         time.Duration // the end of the last gap
	arrival      time.Duration // when the last node first renewed on the primary
	strays       []string      // the nodes that do not renew on the primary in the end
}

func outcomeOf(events []event, nodes []string, end time.Duration) (o outcome) {
	const longestRenewalInterval = 9 * time.Second
	children, last := 0, time.Duration(0)
	firstRenewal, lastRenewal := map[string]time.Duration{}, map[string]time.Duration{}
	for _, e := range append(events, event{at: end}) {
		now := min(max(e.at, 0), end)
		if children == 0 {
			o.gap, o.back = o.gap+now-last, now
		} else if children > 1 {
			o.overlap += now - last
		}
		last = now

		switch e.kind {
		case "start":
			children++
		case "stop":
			if children--; now > 0 {
				o.stops++
			}
		case "renewal":
			firstRenewal[e.node], lastRenewal[e.node] = cmp.Or(firstRenewal[e.node], now), now
		}
	}

	o.children = children
	for first := range maps.Values(firstRenewal) {
		o.arrival = max(o.arrival, first)
	}
	o.strays = slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return lastRenewal[node] > end-longestRenewalInterval })
	return o
}

func (o outcome) String() string {
	return fmt.Sprintf("overlap=%.2f stops=%d gap=%.1f back=%.1f arrival=%.1f logins=%d strays=%v",
		o.overlap.Seconds(), o.stops, o.gap.Seconds(), o.back.Seconds(), o.arrival.Seconds(), o.logins, o.strays)
}

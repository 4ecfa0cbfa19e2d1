package kubernetes_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	typed "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/kubernetes"
	"highlander/store"
	"highlander/store/storetest"
)

const (
	defaultTTL = 17 * time.Second

	// survivedOutage is how long a child survives without the API server, with default settings.
	survivedOutage = 8 * time.Second

	// commandStopWithin is the time that highlander run reserves to stop a command, by default.
	commandStopWithin = highlander.DefaultShutdown + 400*time.Millisecond
)

// awaitRenewal waits until a renewal that was sent after now has extended a lease with the
// default TTL, and reports whether the lease has lasted.
func awaitRenewal(t testing.TB, l highlander.Lease) bool {
	t.Helper()
	end := time.Now().Add(defaultTTL * 98 / 100)
	eventually(t, "the lease is renewed or lost", func() bool { return l.Err() != nil || l.Expires().After(end) })
	return l.Err() == nil
}

// The leases reserve no time to stop, which leaves that time to a busy machine. BenchmarkOutage
// has no such slack.
func TestALeaseSurvivesAnOutage(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	routes, leases := map[outage]*route{}, map[outage]highlander.Lease{}
	for _, o := range outages {
		routes[o] = newRoute(t, n.addr())
		leases[o] = acquire(t, open(t, n.urlAt(routes[o].addr)), string(o), 0)
	}
	for o, r := range routes {
		r.begin(o)
	}
	time.Sleep(survivedOutage)
	for _, r := range routes {
		r.end()
	}
	for o, l := range leases {
		if !awaitRenewal(t, l) {
			t.Errorf("%s: %v", o, l.Err())
		}
	}
}

// A busy machine delays some renewals, so the test waits for one that is on time.
func TestRenewalsLeaveACommandTimeForAnOutage(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	l := acquire(t, open(t, n.url(n.access)), "worker", commandStopWithin)
	if left := time.Until(l.Expires()); left > defaultTTL {
		t.Fatalf("the lease lasts %v, longer than the documented TTL", left)
	}
	eventually(t, "the lease lasts for nearly the documented TTL", func() bool { return time.Until(l.Expires()) > defaultTTL-time.Second })

	const recovery = 2 * time.Second
	longestInterval := defaultTTL*98/100 - commandStopWithin - survivedOutage - recovery
	last := l.Expires()
	eventually(t, fmt.Sprint("two renewals are less than ", longestInterval, " apart"), func() bool {
		end := l.Expires()
		interval := end.Sub(last)
		last = end
		return interval > 100*time.Millisecond && interval < longestInterval
	})
}

func TestAWatchDoesNotWaitForAHungDial(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	r := newRoute(t, n.addr())
	r.begin(lost)
	s := openStore(t, n.urlAt(r.addr))
	defer func() { _ = s.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.Watch(ctx, func(store.Changes) { cancel() }) }()
	eventually(t, "a dial hangs", func() bool { return r.dials() > 0 })
	r.end()
	if err := <-ended; ctx.Err() == nil {
		t.Errorf("the watch has reported no records: %v", err)
	}
}

func TestAnUnansweredHandshakeDoesNotBlameAFirewall(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	r := newRoute(t, "")
	r.begin(lost)
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, servers.WriteKubeconfig(kubeconfig, r.addr, "token", "x"))
	s := openStore(t, servers.KubernetesURL("x", kubeconfig))
	defer func() { _ = s.Close() }()
	if err := s.Watch(t.Context(), func(store.Changes) {}); err == nil || !strings.Contains(err.Error(), "the TLS handshake with the API server timed out") {
		t.Errorf("error %v, want one that names the handshake", err)
	}
}

func TestAWatchLeavesRetriesToTheNode(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Retry-After", "1")
		http.Error(w, "storage is (re)initializing", http.StatusTooManyRequests)
	}))
	defer server.Close()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, servers.WriteKubeconfig(kubeconfig, server.Listener.Addr().String(), "token", "x"))
	s := openStore(t, servers.KubernetesURL("x", kubeconfig))
	defer func() { _ = s.Close() }()
	if err := s.Watch(t.Context(), func(store.Changes) {}); err == nil || requests.Load() > 1 {
		t.Errorf("after %d requests: %v; want one request and an error", requests.Load(), err)
	}
}

func TestTheRateLimitOfTheProgramsClientDelaysNothing(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	access := rest.CopyConfig(n.server)
	access.RateLimiter = flowcontrol.NewFakeNeverRateLimiter()
	client, err := typed.NewForConfig(access)
	must(t, err)
	c, err := kubernetes.New(client.Leases(n.name))
	must(t, err)
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	w := storetest.Watch(t, c.Store())
	r := store.Record{Key: "a"}
	for _, r.Value = range []string{"created", "updated", ""} {
		must(t, c.Store().Swap(ctx, r))
		r.Revision = w.Next().Records[0].Revision
	}
}

// BenchmarkOutage counts the children that an outage of 8 s stops, with the default settings of
// highlander run, and measures how long after its end the last lease is renewed. The nodes are
// at different points between two renewals when it begins.
func BenchmarkOutage(b *testing.B) {
	const nodes = 8
	server := startServer(b)
	n := newNamespace(b, adminOf(server))
	run := func(name string, away func(r *route)) {
		b.Run(name, func(b *testing.B) {
			stopped, slowest := 0, time.Duration(0)
			for b.Loop() {
				r := newRoute(b, n.addr())
				var clusters []*store.Cluster
				var leases []highlander.Lease
				for i := range nodes {
					clusters = append(clusters, open(b, n.urlAt(r.addr)))
					leases = append(leases, acquire(b, clusters[i], fmt.Sprint(name, i), commandStopWithin))
				}
				start := time.Now()
				away(r)
				back := time.Now()
				renewedEnd := start.Add(defaultTTL)
				for _, l := range leases {
					eventually(b, "the lease is renewed or lost", func() bool { return l.Err() != nil || l.Expires().After(renewedEnd) })
				}
				slowest = max(slowest, time.Since(back))
				for i, l := range leases {
					if !awaitRenewal(b, l) {
						stopped++
					}
					_ = clusters[i].Close()
				}
				b.ReportMetric(back.Sub(start).Seconds(), "s-away")
			}
			b.ReportMetric(float64(stopped), "stopped")
			b.ReportMetric(float64(slowest.Milliseconds()), "ms-recovery")
		})
	}
	for _, o := range outages {
		run(string(o), func(r *route) {
			r.begin(o)
			time.Sleep(survivedOutage)
			r.end()
		})
	}
	run("frozen", func(*route) {
		must(b, server.Freeze())
		time.Sleep(survivedOutage)
		must(b, server.Thaw())
	})
	start := time.Now()
	must(b, server.Restart())
	startup := time.Since(start)
	run("restarted", func(*route) { // away until it reports that it is ready
		must(b, server.Crash())
		time.Sleep(survivedOutage - startup)
		must(b, server.Start())
	})
}

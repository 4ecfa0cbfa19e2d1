//go:build linux

package lab

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"highlander/cron"
)

// outage stops the server while during runs, and then starts it again.
func (l *Lab) outage(t *testing.T, during func()) {
	t.Helper()
	server := l.Servers[0]
	must(t, server.Terminate())
	must(t, server.awaitEnd(t.Context()))
	during()
	must(t, l.startServer(within(t)))
}

// outlastTTL waits until every lease has run out that is not ridden out.
func (l *Lab) outlastTTL(t *testing.T) {
	t.Helper()
	must(t, pause(t.Context(), l.cfg.TTL+time.Second))
}

func TestLongRunOutlastsRestartsOfItsServer(t *testing.T) {
	t.Parallel()
	j := startCronLab(t, Config{Nodes: 3, TTL: serverTTL, RideOut: time.Hour, Server: PostgreSQL(postgres(t))}, time.Second)
	must(t, os.WriteFile(j.path("runs.hold"), nil, 0o600))
	poll(t, "a long run", func() bool {
		_, err := os.Stat(j.path("runs.held"))
		return err == nil
	})
	before := j.runs()
	long := before[len(before)-1]

	j.outage(t, func() { j.outlastTTL(t) })
	back := time.Now()
	poll(t, "a tick to be skipped for the long run", func() bool { return j.status().Last.After(back) })

	j.outage(t, func() {
		j.outlastTTL(t)
		must(t, os.Remove(j.path("runs.hold")))
		poll(t, "the end of the long run", func() bool { return len(j.runs()) > len(before) })
		must(t, pause(t.Context(), 2*j.period))
		if since := j.runs()[len(before):]; len(since) != 1 || since[0].event != "end" || since[0].tick != long.tick {
			t.Errorf("since the start of tick %s, the job has written %v; want only the end of that run", long.tick, since)
		}
	})
	j.awaitRuns(1)

	results := j.status().Results
	if !slices.ContainsFunc(results, func(r cron.Result) bool {
		return r.Tick.Format(time.RFC3339) == long.tick && r.Outcome == cron.Succeeded && r.Duration > 2*serverTTL
	}) {
		t.Errorf("the results lack the success of tick %s: %+v", long.tick, results)
	}
	j.finish()
}

func TestFrozenHighlanderLosesItsChildWhileItRidesOut(t *testing.T) {
	s := beginWith(t, ignoresTerm, Config{TTL: serverTTL, RideOut: time.Hour})
	s.outage(t, func() {
		s.outlastTTL(t)
		if !slices.Contains(s.Running(), s.child) {
			t.Fatal("the outage has stopped the child")
		}
		s.while(Fault{Kind: FreezeOne}, func() {
			thaw, err := s.holder.Freeze(Highlander)
			must(t, err)
			s.awaitEndOf(t, s.child)
			must(t, thaw())
		})
	})
	_, err := s.AwaitOne(within(t))
	must(t, err)
	s.spotless(s.end())
}

func TestElectSaysNoDuringAnOutageDespiteRideOut(t *testing.T) {
	t.Parallel()
	l := newLab(t, Config{Nodes: 1, TTL: serverTTL, RideOut: time.Hour, Server: PostgreSQL(postgres(t))})
	must(t, l.startServer(within(t)))
	n := l.Nodes[0]
	n.Args = []string{"elect", "--id", "lab", "--http", "4040", "--cluster", l.clusterURL(n)}
	must(t, n.Start(Child{}))
	saysYes := func() bool {
		leads, err := n.askSidecar(t.Context(), "127.0.0.1:4040")
		return err == nil && leads
	}
	poll(t, "a yes", saysYes)

	l.outage(t, func() {
		l.outlastTTL(t)
		if leads, err := n.askSidecar(t.Context(), "127.0.0.1:4040"); leads || err != nil {
			t.Errorf("a TTL after the server has stopped, the sidecar answers %t, %v; want a no", leads, err)
		}
	})
	poll(t, "a yes after the outage", saysYes)
}

// askSidecar asks highlander elect on the node whether it leads.
func (n *Node) askSidecar(ctx context.Context, addr string) (leads bool, err error) {
	dial := func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		n.ns.do(func() { conn, err = new(net.Dialer).DialContext(ctx, network, addr) })
		return conn, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/leader", nil)
	if err != nil {
		return false, err
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return false, err
	}
	defer func() { _ = response.Body.Close() }()
	var answer struct{ Leader bool }
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer.Leader, err
}

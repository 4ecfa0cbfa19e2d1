package highlander_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/store/storetest"
)

// nodeOpener opens a node of one cluster. The tests learn its name from Cluster.Node.
type nodeOpener func(name string) highlander.Cluster

// onBothClusters runs a test in virtual time, in memory and on the server protocol.
func onBothClusters(t *testing.T, test func(t *testing.T, open nodeOpener)) {
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, highlandertest.New().Node) })
	})
	t.Run("store", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			server := storetest.NewServer()
			test(t, func(string) highlander.Cluster { return storeNode(t, server.Open()) })
		})
	})
}

// mustReport checks the state of the only id, its failures, and the reasons in its history.
func mustReport(t *testing.T, c highlander.Cluster, want string) {
	t.Helper()
	report, err := c.(highlander.Inspector).Inspect(t.Context())
	if err != nil || len(report.IDs) != 1 {
		t.Fatalf("Inspect returns %+v, %v", report, err)
	}
	status := report.IDs[0]
	got := []string{string(status.State), fmt.Sprint(status.Failures)}
	for _, end := range status.History {
		got = append(got, string(end.Reason))
	}
	if got := strings.Join(got, " "); got != want {
		t.Errorf("the report shows %q, want %q", got, want)
	}
}

func TestLeaseEndsWithTheTrueReason(t *testing.T) {
	succeeds := func(context.Context) error { return nil }
	fails := func(context.Context) error { return errBoom }
	sick := highlander.WithHealthCheck(highlander.HealthCheck{Check: fails, Interval: time.Second, Retries: 1})
	release := highlander.WithReleaseWhenDone()

	for name, test := range map[string]struct {
		child  highlander.ServiceFunc
		spec   highlander.ChildSpec
		opts   []highlander.Option
		move   bool
		before string // 1.2 s after the start of the child
		atLast string // after Serve has returned, if that differs
	}{
		"shut down":               {child: untilStopped, before: "running 0", atLast: "vacant 0 stopped"},
		"shut down with an error": {child: func(ctx context.Context) error { <-ctx.Done(); return errBoom }, before: "running 0", atLast: "vacant 0 stopped"},
		"moved":                   {child: untilStopped, move: true, before: "running 0 moved", atLast: "vacant 0 stopped moved"},
		"gave up":                 {child: fails, before: "vacant 4 failed"},
		"backing off":             {child: failsAfter(time.Second), spec: highlander.ChildSpec{MaxRestarts: -1}, opts: []highlander.Option{highlander.WithBackoff(time.Hour)}, before: "vacant 1 failed"},
		"unhealthy":               {child: untilStopped, spec: highlander.ChildSpec{MaxRestarts: -1}, opts: []highlander.Option{sick, highlander.WithBackoff(time.Hour)}, before: "vacant 1 unhealthy"},
		"finished":                {child: succeeds, spec: highlander.ChildSpec{Restart: highlander.Transient}, opts: []highlander.Option{release}, before: "finished 0 finished"},
		"finished and held":       {child: succeeds, spec: highlander.ChildSpec{Restart: highlander.Transient}, before: "finished 0", atLast: "finished 0 finished"},
		"temporary failed":        {child: fails, spec: highlander.ChildSpec{Restart: highlander.Temporary}, opts: []highlander.Option{release}, before: "vacant 1 failed"},
		"temporary failed, held":  {child: fails, spec: highlander.ChildSpec{Restart: highlander.Temporary}, before: "finished 1", atLast: "vacant 1 failed"},
	} {
		t.Run(name, func(t *testing.T) {
			onBothClusters(t, func(t *testing.T, open nodeOpener) {
				observer, spec := open("observer"), test.spec
				spec.ID = "worker"
				started := make(chan struct{})
				start := sync.OnceFunc(func() { close(started) })
				spec.Service = highlander.ServiceFunc(func(ctx context.Context) error {
					start()
					return test.child(ctx)
				})
				s := highlander.Wrap(open("a"), spec, append(test.opts, quietly)...)
				ctx, stop := context.WithCancel(t.Context())
				served := make(chan error, 1)
				go func() { served <- s.Serve(ctx) }()
				<-started
				time.Sleep(600 * time.Millisecond)
				if test.move {
					if err := s.Move(ctx); err != nil {
						t.Error(err)
					}
				}
				time.Sleep(600 * time.Millisecond)
				mustReport(t, observer, test.before)

				stop()
				<-served
				time.Sleep(time.Second)
				mustReport(t, observer, cmp.Or(test.atLast, test.before))
			})
		})
	}
}

func TestFailuresAreResetAfterAMinuteOfRunning(t *testing.T) {
	onBothClusters(t, func(t *testing.T, open nodeOpener) {
		c := open("a")
		replica(t, c, failsAfter(0, 0, 2*time.Minute, time.Hour))
		time.Sleep(59 * time.Second)
		mustReport(t, c, "running 2")
		time.Sleep(3 * time.Second)
		mustReport(t, c, "running 0")
		time.Sleep(time.Minute)
		mustReport(t, c, "running 1")
	})
}

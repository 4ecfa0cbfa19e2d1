package highlander_test

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/store/storetest"
)

func TestShutdownLongerThanTheLease(t *testing.T) {
	const drain = 4 * time.Minute
	for name, test := range map[string]struct {
		shutdown      time.Duration
		stopAt, cutAt time.Duration // zero: never
	}{
		"a planned stop has all of it":           {shutdown: 5 * time.Minute, stopAt: time.Second},
		"also if it is endless":                  {shutdown: math.MaxInt64, stopAt: time.Second},
		"a lost lease leaves what the lease has": {shutdown: 5 * time.Minute, cutAt: time.Second},
		"also during a planned stop":             {shutdown: 5 * time.Minute, stopAt: time.Second, cutAt: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl, server := newTimeline(), storetest.NewServer()
				client := server.Open()
				s := highlander.Wrap(storeNode(t, client), highlander.ChildSpec{ID: "worker", Service: untilTold(tl, drain), Shutdown: test.shutdown},
					highlander.WithExitOnOverrun(), highlander.WithLogger(slog.New(&levels{tl: tl})))
				s.SetExit(func(int) { tl.add("exit") })
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				served := make(chan error, 1)
				go func() { served <- s.Serve(ctx) }()
				time.Sleep(time.Second)
				replica(t, storeNode(t, server.Open()), func(ctx context.Context) error {
					tl.add("the next child starts")
					return untilStopped(ctx)
				})

				if test.stopAt > 0 {
					time.AfterFunc(test.stopAt, stop)
				}
				if test.cutAt > 0 {
					time.Sleep(test.cutAt)
					defer client.CutSend()()
				}
				time.Sleep(10 * time.Minute)
				stop()
				mustMatch(t, <-served, highlander.ErrShutdown)

				want := []string{"0s log INFO the shutdown time applies to planned stops", "4m2s child returns", "the next child starts"}
				if test.cutAt > 0 {
					want = []string{want[0], "lease lost", "s exit", "the next child starts", "child returns"}
				}
				rest := tl.text()
				for _, line := range want {
					var found bool
					if _, rest, found = strings.Cut(rest, line); !found {
						t.Fatalf("want %q in this order; this happened:\n%s", want, tl.text())
					}
				}
				if test.cutAt == 0 && strings.Contains(tl.text(), "s exit") {
					t.Errorf("the process ended during a planned stop:\n%s", tl.text())
				}
			})
		})
	}
}

package ui_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
	"highlander/ui"
)

func TestProbesOfASupervisorCoverAllSingletonsAndJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		idle := highlander.ServiceFunc(func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
		app := highlander.Supervise(highlander.OneForOne,
			idle,
			highlander.Wrap(node, highlander.ChildSpec{ID: "relay", Service: idle}, highlander.WithLogger(suite.Logger())),
			highlander.Supervise(highlander.OneForOne, cron.Wrap(node, cron.Job{ID: "report", Schedule: "@daily", Run: idle, Logger: suite.Logger()})),
		)
		probes := ui.HealthOfSupervisor(app)
		expect := func(code int, body string) {
			t.Helper()
			synctest.Wait()
			answer := httptest.NewRecorder()
			probes.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
			if answer.Code != code || answer.Body.String() != body {
				t.Errorf("/readyz answers %d:\n%swant %d:\n%s", answer.Code, answer.Body, code, body)
			}
		}

		go func() { _ = app.Serve(t.Context()) }()
		expect(200, "relay is running here, and held by \"a#1\"\nreport is running here, and held by \"a#1\"\n")
		suite.Must(t, app.Remove(t.Context(), "relay"))
		suite.Must(t, app.Add(highlander.Wrap(node, highlander.ChildSpec{ID: "added", Service: idle}, highlander.WithLogger(suite.Logger()))))
		expect(200, "report is running here, and held by \"a#1\"\nadded is running here, and held by \"a#1\"\n")
		_ = node.Close()
		expect(503, "report is idle here, and its holder is unknown: the cluster does not answer\n"+
			"added is idle here, and its holder is unknown: the cluster does not answer\n")
	})
}

func TestProgramWithServicesOfItsOwnStaysReadyInAnOutage(t *testing.T) {
	idle := highlander.ServiceFunc(func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	})
	tree := func(children ...highlander.Service) *highlander.Supervisor {
		return highlander.Supervise(highlander.OneForOne, children...)
	}
	for name, test := range map[string]struct {
		others   []highlander.Service // beside the supervisor of the singleton
		inOutage int
	}{
		"only singletons":   {nil, 503},
		"web server":        {[]highlander.Service{idle}, 200},
		"nested web server": {[]highlander.Service{tree(idle)}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := storetest.NewServer()
				allow := server.Refuse(errors.New("connection refused"))
				node, err := store.New(server.Open(), store.Options{Logger: suite.Logger(), Clock: func() time.Duration { return time.Duration(time.Now().UnixNano()) }})
				suite.Must(t, err)
				defer func() { _ = node.Close() }()

				workers := tree(highlander.Wrap(node, highlander.ChildSpec{ID: "relay", Service: tree(idle)}))
				app := tree(append([]highlander.Service{workers}, test.others...)...)
				app.Logger = suite.Logger()
				probes := []http.Handler{ui.HealthOfSupervisor(app), ui.HealthOfSupervisor(workers)}
				expect := func(when string, want int) {
					t.Helper()
					time.Sleep(20 * time.Second)
					for _, probe := range probes {
						answer := httptest.NewRecorder()
						probe.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
						if answer.Code != want {
							t.Errorf("%s, /readyz answers %d, want %d:\n%s", when, answer.Code, want, answer.Body)
						}
					}
				}

				ctx, stop := context.WithCancel(t.Context())
				go func() { _ = app.Serve(ctx) }()
				expect("before it has joined", 503)
				allow()
				expect("after it has joined", 200)
				server.Refuse(errors.New("connection refused"))
				expect("in an outage", test.inOutage)
				stop()
				expect("after it has stopped", 503)
			})
		})
	}
}

func TestLivenessFailsWhileASupervisorWaitsForAStuckChild(t *testing.T) {
	for name, test := range map[string]struct {
		strategy highlander.Strategy
		failures int
		want     int
	}{
		"restart":    {highlander.OneForAll, 1, 503},
		"escalation": {highlander.OneForOne, 4, 503},
		"shutdown":   {highlander.OneForAll, 0, 200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runs := 0
				web := highlander.ServiceFunc(func(ctx context.Context) error {
					if runs++; runs <= test.failures {
						return errors.New("boom")
					}
					<-ctx.Done()
					return nil
				})
				unblock := make(chan struct{})
				stuck := highlander.ServiceFunc(func(ctx context.Context) error {
					<-ctx.Done()
					<-unblock
					return nil
				})
				nested := highlander.Supervise(highlander.OneForOne, stuck)
				app := highlander.Supervise(test.strategy, nested, web)
				app.Logger = suite.Logger()
				expect := func(want int) {
					t.Helper()
					synctest.Wait()
					for _, s := range []*highlander.Supervisor{app, nested} {
						answer := httptest.NewRecorder()
						ui.HealthOfSupervisor(s).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/healthz", nil))
						if answer.Code != want {
							t.Errorf("/healthz answers %d, want %d:\n%s", answer.Code, want, answer.Body)
						}
					}
				}

				expect(200)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				go func() { _ = app.Serve(ctx) }()
				expect(200)
				time.Sleep(time.Minute)
				expect(test.want)
				close(unblock)
				expect(200)
			})
		})
	}
}

func TestEmptySupervisorDoesNotCountAsHavingReachedTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		idle := highlander.ServiceFunc(func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
		app := highlander.Supervise(highlander.OneForOne, idle)
		probes := ui.HealthOfSupervisor(app)
		go func() { _ = app.Serve(t.Context()) }()
		readiness := func() int {
			synctest.Wait()
			answer := httptest.NewRecorder()
			probes.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
			return answer.Code
		}

		empty := readiness()
		closed := highlandertest.New().Node("a")
		suite.Must(t, closed.Close())
		relay := highlander.Wrap(closed, highlander.ChildSpec{ID: "relay", Service: idle}, highlander.WithLogger(suite.Logger()))
		suite.Must(t, app.Add(highlander.Child{Service: relay, Restart: highlander.Temporary}))
		if added := readiness(); empty != 200 || added != 503 {
			t.Errorf("/readyz answers %d and then %d, want 200 and 503", empty, added)
		}
	})
}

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
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/ui"
)

// Liveness fails only where restarting the process helps.
func TestProbesOfANodeWithAFailingChild(t *testing.T) {
	fail := func(context.Context) error { return errors.New("boom") }
	unhealthy := highlander.WithHealthCheck(highlander.HealthCheck{Check: fail, Interval: time.Second, Retries: 1})
	for name, test := range map[string]struct {
		option  highlander.Option
		runsFor time.Duration // the child ignores its context
		at      time.Duration
		state   highlander.State
		healthz int
	}{
		"backing off":            {highlander.WithBackoff(time.Minute), 0, time.Millisecond, highlander.BackingOff, 200},
		"ineligible":             {highlander.WithEligibility(highlander.Eligibility{Check: fail}), 0, time.Minute, highlander.Ineligible, 200},
		"unhealthy and stopping": {unhealthy, time.Minute, 5 * time.Second, highlander.Stopping, 200},
		"unhealthy and hung":     {unhealthy, time.Minute, 7 * time.Second, highlander.Stopping, 503},
		"hung, then restarted":   {unhealthy, time.Minute, time.Minute + time.Millisecond, highlander.Running, 200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				child := highlander.ServiceFunc(func(context.Context) error {
					time.Sleep(test.runsFor)
					return errors.New("boom")
				})
				s := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "x", Service: child},
					test.option, highlander.WithLogger(suite.Logger()))
				ctx, cancel := context.WithCancel(t.Context())
				served := make(chan error)
				go func() { served <- s.Serve(ctx) }()
				time.Sleep(test.at)

				if state := s.Status().State; state != test.state {
					t.Errorf("state is %v, want %v", state, test.state)
				}
				holder := 503
				if test.state == highlander.Running {
					holder = 200
				}
				for path, want := range map[string]int{"/healthz": test.healthz, "/readyz": 200, "/holder": holder} {
					answer := httptest.NewRecorder()
					ui.Health(s).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
					if answer.Code != want {
						t.Errorf("%s: %d, want %d: %s", path, answer.Code, want, answer.Body)
					}
				}
				cancel()
				<-served
			})
		})
	}
}

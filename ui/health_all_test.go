package ui_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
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
		_ = node.Close()
		expect(503, "relay is idle here, and held by \"\"\nreport is idle here, and held by \"\"\n")
	})
}

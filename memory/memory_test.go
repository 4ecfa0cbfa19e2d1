package memory_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
	"highlander/memory"
	"highlander/ui"
)

func TestMain(m *testing.M) {
	slog.SetDefault(suite.Logger())
	os.Exit(m.Run())
}

func open(t *testing.T) highlander.Cluster {
	t.Helper()
	cluster, err := highlander.Open(t.Context(), "memory://")
	suite.Must(t, err)
	t.Cleanup(func() { suite.Must(t, cluster.Close()) })
	return cluster
}

// serve runs a supervisor in virtual time until the test ends.
func serve(t *testing.T, s *highlander.Supervisor) {
	var serving sync.WaitGroup
	serving.Go(func() { suite.Must(t, s.Serve(t.Context())) })
	t.Cleanup(serving.Wait)
	synctest.Wait()
}

func get(t *testing.T, h http.Handler, path string) (code int, body string) {
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
	return answer.Code, answer.Body.String()
}

// count adds one to the checkpoint of a child, and returns the result.
func count(ctx context.Context) (int, error) {
	lease, _ := highlander.FromContext(ctx)
	saved, err := lease.Load(ctx)
	return len(saved) + 1, errors.Join(err, lease.Save(ctx, append(saved, '|')))
}

func TestWholeProgramRunsOnIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := open(t)
		var starts, runs int
		work := func(ctx context.Context) (err error) {
			if starts, err = count(ctx); err != nil || starts == 1 {
				return errors.Join(err, errors.New("the first start fails"))
			}
			<-ctx.Done()
			return nil
		}
		report := func(ctx context.Context) (err error) {
			runs, err = count(ctx)
			return err
		}
		app := highlander.Supervise(highlander.OneForOne,
			highlander.Wrap(cluster, highlander.ChildSpec{ID: "worker", Service: highlander.ServiceFunc(work)}, highlander.WithSpread()),
			cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "@hourly", Run: report}),
		)
		serve(t, app)

		client := cron.NewClient(cluster)
		time.Sleep(150 * time.Minute)
		suite.Must(t, client.Trigger(t.Context(), "report"))
		suite.Must(t, client.Pause(t.Context(), "report"))
		time.Sleep(5 * time.Hour)
		suite.Must(t, client.Resume(t.Context(), "report"))
		time.Sleep(time.Hour)
		status, err := client.Status(t.Context(), "report")
		suite.Must(t, err)
		if starts != 2 || runs != 4 || status.Counts.Succeeded != 4 {
			t.Errorf("the worker has counted %d starts and the job %d runs, with the status %+v", starts, runs, status)
		}

		for _, path := range []string{"/healthz", "/readyz", "/holder"} {
			if code, body := get(t, ui.HealthOfSupervisor(app), path); code != http.StatusOK {
				t.Errorf("%s: %d %s", path, code, body)
			}
		}

		// A second process would run the work twice, so the page must not ask for one.
		page := ui.New(ui.Of(cluster), ui.Options{})
		defer page.Close()
		time.Sleep(time.Second)
		if _, body := get(t, page, "/api/state"); !strings.Contains(body, `"worker"`) || strings.Contains(body, "no standby") {
			t.Errorf("the state of the page is %s", body)
		}
	})
}

// lastToken takes a number of leases of an id, and returns the token of the last one.
func lastToken(t *testing.T, cluster highlander.Cluster, leases int) (token uint64) {
	for range leases {
		lease, err := cluster.Acquire(t.Context(), "x", highlander.AcquireOptions{})
		suite.Must(t, err)
		token = lease.Token()
		suite.Must(t, lease.Release(t.Context()))
	}
	return token
}

func TestTokensGrowWhenAnIDIsForgottenOrTheClusterIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still
		cluster := open(t)
		first := lastToken(t, cluster, 3)
		suite.Must(t, cluster.Forget(t.Context(), "x"))
		second := lastToken(t, cluster, 2)
		suite.Must(t, cluster.Close())
		if third := lastToken(t, open(t), 1); second <= first || third <= second {
			t.Errorf("the tokens are %d, %d and %d", first, second, third)
		}
	})
}

// A server's tokens are milliseconds too. A finer unit would make them fall when a program moves to one.
func TestForgetKeepsOnlyAPause(t *testing.T) {
	cluster := open(t)
	const paused = `{"cron":1,"paused":true}`
	for saved, want := range map[string]string{paused: paused, `{"cron":1}`: ""} {
		lease, err := cluster.Acquire(t.Context(), saved, highlander.AcquireOptions{})
		suite.Must(t, err)
		suite.Must(t, lease.Save(t.Context(), []byte(saved)))
		suite.Must(t, lease.Release(t.Context()))
		suite.Must(t, cluster.Forget(t.Context(), saved))

		lease, err = cluster.Acquire(t.Context(), saved, highlander.AcquireOptions{})
		suite.Must(t, err)
		if got, err := lease.Load(t.Context()); err != nil || string(got) != want {
			t.Errorf("the checkpoint %s returns as %q, with error %v", saved, got, err)
		}
	}
}

func TestTokenIsTheTimeInMilliseconds(t *testing.T) {
	before := time.Now().UnixMilli()
	token := int64(lastToken(t, open(t), 1))
	if after := time.Now().UnixMilli(); token < before || token > after+time.Minute.Milliseconds() { // other tests may have gone ahead
		t.Errorf("the token is %d between the times %d and %d", token, before, after)
	}
}

func TestEachClusterRunsItsOwnChild(t *testing.T) {
	inner := func(ctx context.Context) error {
		return highlander.Run(ctx, memory.New(), "x", func(context.Context) error { return nil }, highlander.WithMaxWait(0))
	}
	suite.Must(t, highlander.Run(t.Context(), memory.New(), "x", inner))
}

// The cluster is never closed, and synctest.Test fails if a goroutine is left.
func TestIdleClusterHasNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := memory.New().Acquire(t.Context(), "x", highlander.AcquireOptions{Placement: highlander.Placement{Spread: true}})
		suite.Must(t, err)
		time.Sleep(time.Hour)
	})
}

func TestURLWithMoreThanTheSchemeIsRefused(t *testing.T) {
	for _, url := range []string{"memory://app:s3cret@db", "memory:///tmp/state", "memory://?state=/tmp/state"} {
		if _, err := highlander.Open(t.Context(), url); err == nil || !strings.Contains(err.Error(), "nothing may follow memory://") || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: the error is %v", url, err)
		}
	}
}

func TestImportsOnlyTheStandardLibraryWithoutTesting(t *testing.T) {
	list, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{if .Module}}{{.Module.Path}}{{else}}{{.ImportPath}} std{{end}}").Output()
	suite.Must(t, err)
	lines := strings.Split(strings.TrimSpace(string(list)), "\n")
	ownModule := lines[len(lines)-1]
	others := slices.DeleteFunc(lines, func(line string) bool {
		return line == ownModule || strings.HasSuffix(line, " std") && !strings.HasPrefix(line, "testing")
	})
	if len(others) > 0 {
		t.Errorf("the package imports %q", others)
	}
}

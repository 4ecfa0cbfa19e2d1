package jobset_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/cron/jobset"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
	"highlander/ui"
)

var quiet, must = slog.New(slog.DiscardHandler), suite.Must

// world is a cluster on a server, and a table of jobs, in virtual time, which begins at midnight.
type world struct {
	t        *testing.T
	server   *storetest.Server
	operator *store.Cluster
	client   *cron.Client
	begin    time.Time
	maxRuns  int

	mu     sync.Mutex
	list   func(ctx context.Context, node string) ([]cron.Job, error)
	starts []string
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, server: storetest.NewServer(), begin: time.Now()}
		w.operator = w.openNode("operator")
		w.client = cron.NewClient(w.operator)
		test(t, w)
	})
}

func (w *world) openNode(name string) *store.Cluster {
	clock := func() time.Duration { return time.Duration(time.Now().UnixNano()) }
	node, err := store.New(w.server.Open(), store.Options{Name: name, TTL: time.Minute, Logger: quiet, Clock: clock})
	must(w.t, err)
	w.t.Cleanup(func() { _ = node.Close() })
	return node
}

func (w *world) setList(list func(context.Context, string) ([]cron.Job, error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.list = list
}

func (w *world) setJobs(jobs ...cron.Job) {
	w.setList(func(context.Context, string) ([]cron.Job, error) { return jobs, nil })
}

// replica is a program that supervises the set "s".
type replica struct {
	*jobset.Scheduler
	app    *highlander.Supervisor
	stop   func()
	served chan error
}

// serve starts a replica. Each start of a run is noted as "ID@TICK/NODE".
func (w *world) serve(node string) *replica { return w.serveOn(w.openNode(node), node) }

func (w *world) serveOn(cluster highlander.Cluster, node string) *replica {
	list := func(ctx context.Context) ([]cron.Job, error) {
		w.mu.Lock()
		list := w.list
		w.mu.Unlock()
		jobs, err := list(ctx, node)
		jobs = slices.Clone(jobs)
		for i, job := range jobs {
			jobs[i].Run = func(ctx context.Context) error {
				w.mu.Lock()
				w.starts = append(w.starts, fmt.Sprintf("%s@%s/%s", job.ID, cron.TickOf(ctx).Format("15:04"), node))
				w.mu.Unlock()
				return job.Run(ctx)
			}
		}
		return jobs, err
	}
	r := &replica{served: make(chan error, 1)}
	r.Scheduler = jobset.Wrap(cluster, jobset.Set{ID: "s", List: list, MaxRuns: w.maxRuns, Logger: quiet})
	r.app = highlander.Supervise(highlander.OneForOne, r.Scheduler)

	ctx, stop := context.WithCancel(w.t.Context())
	r.stop = stop
	var serving sync.WaitGroup
	serving.Go(func() { r.served <- r.app.Serve(ctx) })
	w.t.Cleanup(serving.Wait)
	time.Sleep(time.Second)
	return r
}

// job returns a job whose runs take d.
func job(id, schedule string, d time.Duration) cron.Job {
	return cron.Job{ID: id, Schedule: schedule, Run: func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return nil
	}}
}

func hourly(id string) cron.Job { return job(id, "@hourly", time.Second) }

func (w *world) until(text string) {
	d, err := time.ParseDuration(text)
	must(w.t, err)
	synctest.Sleep(time.Until(w.begin.Add(d)))
}

func (w *world) expect(what, got, want string) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("%s:\n got %s\nwant %s", what, got, want)
	}
}

func (w *world) expectStarts(want string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expect("starts", strings.Join(slices.Sorted(slices.Values(w.starts)), " "), want)
}

func (w *world) report() highlander.Report {
	report, err := w.operator.Inspect(w.t.Context())
	must(w.t, err)
	return report
}

func (w *world) expectIDs(want string) {
	w.t.Helper()
	var ids []string
	for _, id := range w.report().IDs {
		ids = append(ids, id.ID)
	}
	w.expect("ids", strings.Join(ids, " "), want)
}

// expectProblem checks that the id has a problem that contains part or, if part is empty, that it
// lacks at most a standby.
func (w *world) expectProblem(id, part string) {
	w.t.Helper()
	p, found := problems.Assess(w.report(), time.Now()).ProblemOf(id)
	if found = found && p.Kind != problems.NoStandby; found != (part != "") || !strings.Contains(p.Detail, part) {
		w.t.Errorf("the problem of %s is %q (%s), want %q", id, p.Detail, p.Kind, part)
	}
}

func (w *world) counts(id string) cron.Counts {
	w.t.Helper()
	status, err := w.client.Status(w.t.Context(), id)
	must(w.t, err)
	return status.Counts
}

// isLive reports whether the liveness probe of r passes.
func (r *replica) isLive() bool { return r.probe("/healthz") == http.StatusOK }

func (r *replica) probe(path string) int {
	answer := httptest.NewRecorder()
	ui.HealthOfSupervisor(r.app).ServeHTTP(answer, httptest.NewRequestWithContext(context.Background(), http.MethodGet, path, nil))
	return answer.Code
}

package engine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

var quiet = slog.New(slog.DiscardHandler)

// world is a cluster on a server in virtual time, which begins at midnight.
type world struct {
	t         *testing.T
	server    *storetest.Server
	operator  *store.Cluster
	client    *cron.Client
	begin     time.Time
	ttl       time.Duration                 // of the next nodes; a long one makes idle hours cheap
	rideOut   time.Duration                 // of the next nodes
	wrap      func(store.Store) store.Store // for the next nodes; may be nil
	maxRuns   int                           // of the next nodes
	startTime time.Duration                 // how long it takes to start a command

	mu     sync.Mutex
	starts []string
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, server: storetest.NewServer(), begin: time.Now(), ttl: 10 * time.Minute}
		w.operator = w.openNode("operator", w.server.Open())
		w.client = cron.NewClient(w.operator)
		test(t, w)
	})
}

var must = suite.Must

func (w *world) openNode(name string, client store.Store) *store.Cluster {
	if w.wrap != nil {
		client = w.wrap(client)
	}
	clock := func() time.Duration { return time.Duration(time.Now().UnixNano()) }
	node, err := store.New(client, store.Options{Name: name, TTL: w.ttl, RideOut: w.rideOut, Logger: quiet, Clock: clock})
	must(w.t, err)
	w.t.Cleanup(func() { _ = node.Close() })
	return node
}

// replica is a node that serves a set.
type replica struct {
	*Set
	world  *world
	node   string
	client *storetest.Client
	stop   func()
}

// serve starts a replica of the crontab "shop".
func (w *world) serve(node string, jobs ...Job) *replica {
	return w.serveSet(node, Config{Name: "shop"}, jobs...)
}

func (w *world) serveSet(node string, cfg Config, jobs ...Job) *replica {
	cfg.Logger = cmp.Or(cfg.Logger, quiet)
	cfg.MaxRuns = w.maxRuns
	r := &replica{world: w, node: node, client: w.server.Open()}
	r.Set = New(w.openNode(node, r.client), cfg)
	r.reload(jobs...)

	ctx, stop := context.WithCancel(w.t.Context())
	r.stop = stop
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := r.Serve(ctx); err != nil {
			w.t.Errorf("%s: %v", node, err)
		}
	})
	w.t.Cleanup(serving.Wait)
	time.Sleep(time.Second)
	return r
}

// reload replaces the jobs. Each start is noted as "ID@TICK/NODE".
func (r *replica) reload(jobs ...Job) {
	jobs = slices.Clone(jobs)
	for i, job := range jobs {
		jobs[i].Run = func(ctx context.Context) error {
			r.world.mu.Lock()
			r.world.starts = append(r.world.starts, fmt.Sprintf("%s@%s/%s", job.ID, cron.TickOf(ctx).Format("15:04"), r.node))
			r.world.mu.Unlock()
			time.Sleep(r.world.startTime)
			cronline.ReportStarted(ctx)
			return job.Run(ctx)
		}
	}
	r.Update(jobs)
}

// cutOff parts the replica from the server, which is all that others see of its death.
func (r *replica) cutOff() (heal func()) {
	send, receive := r.client.CutSend(), r.client.CutReceive()
	heal = sync.OnceFunc(func() { send(); receive() })
	r.world.t.Cleanup(heal)
	return heal
}

// hourly returns a line whose runs take d.
func hourly(id string, d time.Duration) Job {
	return Job{Text: "./" + id, ID: id, Schedule: "@hourly", Run: func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return nil
	}}
}

// until lets time pass up to a duration after midnight.
func (w *world) until(text string) {
	d, err := time.ParseDuration(text)
	must(w.t, err)
	synctest.Sleep(time.Until(w.begin.Add(d)))
}

// expectStarts compares the starts so far, sorted.
func (w *world) expectStarts(want string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(slices.Sorted(slices.Values(w.starts)), " "); got != want {
		w.t.Errorf("starts:\n got %s\nwant %s", got, want)
	}
}

func (w *world) expectIDs(want string) {
	w.t.Helper()
	report, err := w.operator.Inspect(w.t.Context())
	must(w.t, err)
	var ids []string
	for _, id := range report.IDs {
		ids = append(ids, id.ID)
	}
	if got := strings.Join(ids, " "); got != want {
		w.t.Errorf("ids:\n got %s\nwant %s", got, want)
	}
}

func (w *world) status(id string) cron.Status {
	w.t.Helper()
	status, err := w.client.Status(w.t.Context(), id)
	must(w.t, err)
	return status
}

// lockedText keeps a log.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *lockedText) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

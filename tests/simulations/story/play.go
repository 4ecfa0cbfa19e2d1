package story

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"

	"highlander/internal/sys/boottime"
)

const (
	// startInterval separates the first replicas. It is not round, so that their timers rarely
	// fire at the instant of a tick.
	startInterval = 137 * time.Millisecond

	// commandTimeout is how long an operator waits for a command.
	commandTimeout = 30 * time.Second
)

// Play runs a story in virtual time, and returns when all of its goroutines have ended.
func Play(t *testing.T, s Story) (journal *Journal) {
	boottime.Simulate()
	synctest.Test(t, func(t *testing.T) {
		w := &world{program: s.Program}
		w.ctx, w.end = context.WithCancel(context.Background())
		w.journal.Story = s
		w.backend = newBackend(t, s.Cluster, &w.recorder)
		defer w.shutDown()
		journal = w.play(s)
	})
	return journal
}

// world is a story that is being played. Only the goroutine of Play changes its list of replicas.
type world struct {
	recorder
	program  Program
	backend  backend
	replicas []*supervisor
	pods     int            // how many replicas rollouts have started
	marks    sync.Map       // see markOf
	running  sync.WaitGroup // all supervisors, even if removed from replicas, a Sicken, and operators' waits

	ctx context.Context // ends with the story
	end context.CancelFunc

	outage, request sync.WaitGroup // see Meanwhile
	edits           sync.WaitGroup // see Edit and BreakList

	hasAccount atomic.Bool
	isQuiet    atomic.Bool // all events are over
}

func (w *world) play(s Story) *Journal {
	if set := s.Program.Set; set != nil {
		w.storeTable(set.Rows).Refreshed = 0
	}
	for _, r := range s.Replicas {
		time.Sleep(startInterval)
		w.replicas = append(w.replicas, w.startReplica(r))
	}

	for _, event := range s.Events {
		time.Sleep(event.After)
		if !s.IsAimed { // it would wait for the end of an outage
			w.takeSnapshot()
		}
		synctest.Sleep(event.Aim.delay(now()))

		from := now()
		event.Action.do(w)
		w.record(func(j *Journal) { j.Events = append(j.Events, Span{from, now()}) })
	}

	w.outage.Wait()
	w.request.Wait()
	w.edits.Wait()
	from := now()
	w.isQuiet.Store(true)
	time.Sleep(s.Quiet)
	w.takeSnapshot()
	w.record(func(j *Journal) { j.Quiet = Span{from, now()} })
	return w.close()
}

func (w *world) takeSnapshot() {
	synctest.Wait()
	var snapshot Snapshot
	snapshot.Err = w.operate(func(ctx context.Context, n highlander.Cluster) (err error) {
		snapshot.Report, err = n.Inspect(ctx)
		return err
	})
	snapshot.At = now()
	w.record(func(j *Journal) { j.Snapshots = append(j.Snapshots, snapshot) })
}

// operate calls use with a node that serves no id, like that of the command line.
func (w *world) operate(use func(context.Context, highlander.Cluster) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	n, done := w.backend.operator()
	defer done()
	return use(ctx, n)
}

func (w *world) shutDown() {
	w.end()
	for _, r := range w.replicas {
		r.cancel()
	}
	w.running.Wait()
	w.backend.close()
}

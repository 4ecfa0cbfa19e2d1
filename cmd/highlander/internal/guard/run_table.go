//go:build unix

package guard

import (
	"context"
	"sync"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/base/retry"
)

// runTable has the current runs of one guard. It routes each report of the guard to its run, and sends
// the runs' renewed deadlines to the guard. Its methods may be called concurrently.
type runTable struct {
	orders *orderQueue
	added  chan struct{}

	mu      sync.Mutex
	entries map[guardproc.RunID]*runEntry // nil once the guard has died
}

type runEntry struct {
	deadline *deadline
	reports  chan guardproc.Message
	started  bool
	detached bool
}

// load counts how many runs of a guard are starting, running, or have only daemons left.
type load struct {
	starting int
	running  int
	detached int // runs that have only daemons left
}

func newRunTable(orders *orderQueue) *runTable {
	return &runTable{orders: orders, added: make(chan struct{}, 1), entries: map[guardproc.RunID]*runEntry{}}
}

// start queues the order o, which starts a run, and returns a channel with the guard's reports for that
// run. The caller must receive from the channel until MsgGone arrives, or until the channel is closed
// because the guard has died. The caller must keep the file descriptors of o open until then, or until
// MsgStarted arrives.
func (t *runTable) start(id guardproc.RunID, o order, d *deadline) <-chan guardproc.Message {
	t.mu.Lock()
	defer t.mu.Unlock()
	reports := make(chan guardproc.Message, 1)
	if t.entries == nil {
		close(reports)
		return reports
	}
	t.entries[id] = &runEntry{deadline: d, reports: reports}
	t.orders.add(o)
	notify(t.added)
	return reports
}

func (t *runTable) load() (l load) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		switch {
		case e.detached:
			l.detached++
		case e.started:
			l.running++
		default:
			l.starting++
		}
	}
	return l
}

// dispatch passes a report of the guard to the run that it concerns.
func (t *runTable) dispatch(m guardproc.Message) {
	t.mu.Lock()
	e := t.entries[m.Run]
	switch m.Kind {
	case guardproc.MsgStarted:
		e.started = true
	case guardproc.MsgDetached:
		e.detached = true
	case guardproc.MsgGone:
		delete(t.entries, m.Run)
	}
	t.mu.Unlock()
	e.reports <- m
}

// close tells all runs that the guard has died. Call it after the last dispatch.
func (t *runTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		close(e.reports)
	}
	t.entries = nil
}

// followDeadlines renews the deadlines of all runs periodically, until ctx ends. It sleeps while there
// are no runs.
func (t *runTable) followDeadlines(ctx context.Context) {
	for {
		select {
		case <-t.added:
		case <-ctx.Done():
			return
		}
		for retry.Sleep(ctx, untilNextCheck()) && t.renewDeadlines() {
		}
	}
}

// renewDeadlines reads the deadline of each run again, and sends all changed deadlines to the guard in
// a single write. It reports whether the table has any runs.
func (t *runTable) renewDeadlines() (hasRuns bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var data []byte
	for id, e := range t.entries {
		if issued, moved := e.deadline.renew(); moved {
			data = guardproc.Append(data, guardproc.Message{Kind: guardproc.MsgDeadline, Run: id, Deadline: e.deadline.get(), Issued: issued})
		}
	}
	if data != nil {
		t.orders.add(order{data: data})
	}
	return len(t.entries) > 0
}

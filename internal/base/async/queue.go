// Package async keeps logs and observers from holding up those who call them. A
// log may hang for minutes: a terminal is stopped with Ctrl-S, a collector does
// not read its pipe, a disk does not answer.
package async

import (
	"sync"
	"time"
)

const (
	// defaultLimit is how many functions a Queue holds.
	defaultLimit = 1024

	// logLimit is how many lines a Logger holds. A node that loses and regains a crontab of 500 jobs
	// logs about eight lines for each, faster than it can write them under a CPU limit.
	logLimit = 5000
)

// FlushTime is how long a program that ends waits for its last lines and events.
const FlushTime = time.Second

// Queue calls functions one after the other, each in a goroutine of its own: an
// idle queue has none. After a function that panics or ends its goroutine, as t.FailNow
// does, the queue goes on with the next one. All methods may be called
// concurrently.
type Queue struct {
	limit   int
	dropped func(n int)

	mu      sync.Mutex
	calls   []func()      // the first one is running
	missed  int           // calls there was no room for
	idle    chan struct{} // closed when calls is empty again
	hanging bool          // a Flush has given up, and no function has returned since
}

// NewQueue returns an empty queue. A full queue drops functions until the queue is
// empty, then calls dropped with their number.
func NewQueue(dropped func(n int)) *Queue { return &Queue{limit: defaultLimit, dropped: dropped} }

// Call adds f to the queue, and returns at once.
func (q *Queue) Call(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.missed > 0 || len(q.calls) == q.limit {
		q.missed++
		return
	}
	q.calls = append(q.calls, f)
	if len(q.calls) == 1 {
		q.idle = make(chan struct{})
		go q.run(f)
	}
}

// Call calls f, and waits until it returns, but at most for timeout.
func Call(f func(), timeout time.Duration) {
	q := NewQueue(nil)
	q.Call(f)
	q.Flush(timeout)
}

func (q *Queue) run(f func()) {
	defer q.next()
	defer func() { _ = recover() }()
	f()
}

// next is called when the first function has ended.
func (q *Queue) next() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.hanging = false
	q.calls[0] = nil // for the garbage collector
	q.calls = q.calls[1:]
	if missed := q.missed; len(q.calls) == 0 && missed > 0 {
		q.missed = 0
		q.calls = append(q.calls, func() { q.dropped(missed) })
	}
	if len(q.calls) == 0 {
		q.calls = nil
		close(q.idle)
		return
	}
	go q.run(q.calls[0])
}

// Flush waits until the queue is empty, but at most for timeout. After a time-out,
// further calls of Flush return at once until a function of the queue has returned.
func (q *Queue) Flush(timeout time.Duration) {
	q.mu.Lock()
	idle, waits := q.idle, len(q.calls) > 0 && !q.hanging
	q.mu.Unlock()
	if !waits {
		return
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-idle:
	case <-timer.C:
		q.mu.Lock()
		q.hanging = len(q.calls) > 0
		q.mu.Unlock()
	}
}

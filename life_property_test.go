package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"highlander"
)

// TestAnySequence plays random sequences of events, some of them at the same
// moment, on a singleton, and checks the rules that must always hold.
func TestAnySequence(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		spec := highlander.ChildSpec{
			ID:          "worker",
			Restart:     rapid.SampledFrom([]highlander.Restart{highlander.Permanent, highlander.Transient, highlander.Temporary}).Draw(rt, "restart"),
			MaxRestarts: rapid.SampledFrom([]int{-1, 1, 2}).Draw(rt, "max restarts"),
		}
		features := features{
			releaseWhenDone: rapid.Bool().Draw(rt, "release when done"),
			backoff:         rapid.Bool().Draw(rt, "backoff"),
			health:          rapid.Bool().Draw(rt, "health check"),
			eligibility:     rapid.Bool().Draw(rt, "eligibility"),
			standby:         rapid.Bool().Draw(rt, "standby"),
		}
		moves := rapid.SliceOfN(anyMove, 10, 60).Draw(rt, "moves")
		synctest.Test(t, func(*testing.T) {
			w := newWorld(spec, features)
			w.serve()
			for _, m := range moves {
				w.play(m)
			}
			w.finish()
			if len(w.broken) > 0 {
				rt.Errorf("%s\nThis happened:\n%s", strings.Join(w.broken, "\n"), w.tl.text())
			}
		})
	})
}

// features are the options of the singleton, and whether another node waits.
type features struct{ releaseWhenDone, backoff, health, eligibility, standby bool }

// move is one thing that happens.
type move struct {
	do     string               // serve, end, grant, lose, child, pass, health, eligibility
	err    error                // why the lease is lost, or what the child or a check returns
	time   time.Duration        // to pass, or until the lost lease expires
	at     highlander.EventKind // for end and lose: wait for this event and do it then and there, if not 0
	settle bool                 // let everybody react before the next move
}

func (m move) String() string {
	return fmt.Sprintf("%s %v %v at %v, settle %v", m.do, m.err, m.time, m.at, m.settle)
}

var errPanic = errors.New("panic")

var anyMove = rapid.Custom(func(rt *rapid.T) move {
	m := move{
		do: rapid.SampledFrom([]string{
			"grant", "grant", "grant", "grant", "serve", "serve", "child", "child", "lose", "lose", "pass", "pass", "end",
			"child", "pass", "health", "health", "eligibility",
		}).Draw(rt, "do"),
		settle: rapid.IntRange(0, 3).Draw(rt, "settle") > 0,
	}
	switch m.do {
	case "lose":
		m.err = rapid.SampledFrom([]error{highlander.ErrConflict, highlander.ErrLeaseLost, highlander.ErrClosed}).Draw(rt, "why")
		m.time = rapid.SampledFrom([]time.Duration{0, -time.Second, time.Second, 10 * time.Second}).Draw(rt, "expires in")
	case "child":
		m.err = rapid.SampledFrom([]error{nil, errBoom, errPanic}).Draw(rt, "returns")
	case "health", "eligibility":
		m.err = rapid.SampledFrom([]error{errBoom, nil}).Draw(rt, "checks return")
	case "pass":
		m.time = rapid.SampledFrom([]time.Duration{time.Second, 5 * time.Second, time.Minute}).Draw(rt, "time")
	}
	if (m.do == "lose" || m.do == "end") && rapid.Bool().Draw(rt, "later") {
		m.at = rapid.SampledFrom([]highlander.EventKind{
			highlander.EventAcquired, highlander.EventStarted, highlander.EventFailed, highlander.EventStopping,
			highlander.EventStopped, highlander.EventDone, highlander.EventGaveUp, highlander.EventLost,
			highlander.EventUnhealthy, highlander.EventHandOver, highlander.EventBackoff, highlander.EventIneligible,
		}).Draw(rt, "at")
	}
	return m
})

// world is one singleton, everything that can happen to it, and the model that
// says what must follow.
type world struct {
	features
	single    *highlander.Singleton
	tl        *timeline
	cluster   *fakeCluster
	intensity int
	commands  chan error // what the child returns; it heeds nothing else
	result    chan error // nil while Serve does not run

	mu        sync.Mutex
	broken    []string
	end       context.CancelFunc
	ended     time.Time // zero while the context of Serve lives
	endIsSeen bool      // Serve must know
	lease     *fakeLease
	lost      time.Time          // zero while lease is not lost
	lossSeen  bool               // Serve must know
	closed    bool               // a lease of this Serve was lost with ErrClosed
	child     context.Context    // nil unless it runs
	starts    int                // of the child in this Serve
	events    []highlander.Event // of this Serve
	armed     map[highlander.EventKind]move
	exited    bool // in this Serve; here the process goes on after that

	checks    map[string]error // what the health and the eligibility check return
	eligible  bool             // the last eligibility check passed
	startedAt time.Time        // of the last run
	passedAt  time.Time        // when its last health check passed, or else its start
	unhealthy time.Time        // when that run became unhealthy; zero if it has not
	inRow     int              // failures in this Serve
}

func newWorld(spec highlander.ChildSpec, features features) *world {
	tl := newTimeline()
	w := &world{
		tl:        tl,
		cluster:   newFakeCluster(tl),
		intensity: max(spec.MaxRestarts, 0),
		features:  features,
		checks:    map[string]error{},
		commands:  make(chan error),
		armed:     map[highlander.EventKind]move{},
	}
	w.cluster.onGrant = w.onGrant
	w.cluster.release = w.onRelease
	spec.Service = highlander.ServiceFunc(w.onStart)
	opts := []highlander.Option{
		highlander.WithLogger(slog.New(slog.DiscardHandler)),
		highlander.WithObserver(w.onEvent),
		highlander.WithExitOnOverrun(),
	}
	if w.releaseWhenDone {
		opts = append(opts, highlander.WithReleaseWhenDone())
	}
	if w.backoff {
		opts = append(opts, highlander.WithBackoff(3*time.Second))
	}
	if w.health {
		opts = append(opts, highlander.WithHealthCheck(highlander.HealthCheck{Check: w.onHealthCheck, Interval: 700 * time.Millisecond, Retries: 2}))
	}
	if w.eligibility {
		opts = append(opts, highlander.WithEligibility(highlander.Eligibility{Check: w.onEligibilityCheck, Interval: 3 * time.Second}))
	}
	if w.standby {
		w.cluster.lookup = someoneWaits
	}
	w.single = highlander.Wrap(w.cluster, spec, opts...)
	w.single.SetExit(w.onExit)
	w.single.ReportAtOnce()
	return w
}

// must notes that a rule was broken. w.mu is held.
func (w *world) must(ok bool, rule string, args ...any) {
	if !ok {
		w.broken = append(w.broken, "BROKEN: "+fmt.Sprintf(rule, args...))
	}
}

// play does a move, if it makes sense now.
func (w *world) play(m move) {
	switch {
	case m.at != 0:
		w.mu.Lock()
		w.armed[m.at] = m
		w.mu.Unlock()
	case m.do == "serve":
		w.serve()
	case m.do == "grant":
		w.cluster.tryGrant()
	case m.do == "child":
		select {
		case w.commands <- m.err:
		default:
		}
	case m.do == "pass":
		time.Sleep(m.time)
	case m.do == "health", m.do == "eligibility":
		w.mu.Lock()
		w.tl.add("-- %s checks return %v", m.do, m.err)
		w.checks[m.do] = m.err
		w.mu.Unlock()
	default:
		w.mu.Lock()
		w.interrupt(m)
		w.mu.Unlock()
	}
	if m.settle {
		w.settle()
	}
}

// interrupt ends the context of Serve or its lease. w.mu is held.
func (w *world) interrupt(m move) {
	switch {
	case m.do == "end" && w.end != nil && w.ended.IsZero():
		w.tl.add("-- ctx ends")
		w.ended = time.Now()
		w.end()
	case m.do == "lose" && w.lease != nil && w.lease.Err() == nil:
		w.tl.add("-- lease is lost: %v, others may start in %v", m.err, m.time)
		w.lost, w.closed = time.Now(), m.err == highlander.ErrClosed
		w.lease.lose(m.err, m.time)
	}
}

func (w *world) serve() {
	if w.result != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	w.result, w.end, w.ended, w.endIsSeen, w.closed, w.events, w.starts, w.exited = result, cancel, time.Time{}, false, false, nil, 0, false
	w.inRow = 0
	w.tl.add("-- Serve")
	go func() { result <- w.single.Serve(ctx) }()
	w.settle()
}

// finish ends Serve, which must be possible in every situation.
func (w *world) finish() {
	w.play(move{do: "end", settle: true})
	w.play(move{do: "child", settle: true})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.must(w.result == nil, "Serve does not return after ctx ended and the child returned")
}

// onStart is the child. It returns when it is told to by the test only.
func (w *world) onStart(ctx context.Context) error {
	w.mu.Lock()
	w.must(w.child == nil, "a child starts while another runs")
	w.child = ctx
	w.starts++
	w.mu.Unlock()

	err := <-w.commands

	w.mu.Lock()
	w.tl.add("-- child returns: %v", err)
	w.child = nil
	switch cause := context.Cause(ctx); cause {
	case nil:
	case highlander.ErrShutdown:
		w.must(!w.ended.IsZero(), "cause is ErrShutdown, but ctx lives")
	case highlander.ErrConflict, highlander.ErrLeaseLost:
		w.must(!w.lost.IsZero(), "cause is %v, but the lease lives", cause)
	case highlander.ErrUnhealthy:
		w.must(!w.unhealthy.IsZero(), "cause is ErrUnhealthy, but the child is healthy")
	default:
		w.must(false, "cause is %v", cause)
	}
	w.mu.Unlock()
	if err == errPanic {
		panic(err)
	}
	return err
}

func (w *world) onHealthCheck(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.checks["health"] == nil && w.child != nil && w.child.Err() == nil {
		w.passedAt = time.Now()
	}
	return w.checks["health"]
}

func (w *world) onEligibilityCheck(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() == nil { // else nobody looks at the result
		w.eligible = w.checks["eligibility"] == nil
	}
	return w.checks["eligibility"]
}

func (w *world) onGrant(lease *fakeLease) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.must(w.lease == nil, "a lease is acquired before the last one was released")
	w.lease = lease
}

func (w *world) onRelease(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.must(w.child == nil, "the lease is released while the child runs")
	w.lease, w.lost, w.lossSeen = nil, time.Time{}, false
	return nil
}

func (w *world) onExit(int) {
	w.tl.add("exit")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.must(w.mayBeHung() || !w.lost.IsZero() && !time.Now().Before(w.deadline()), "exit, but nobody could overlap")
	w.exited = true
}

// mayBeHung reports whether the child is unhealthy and has overrun its time to stop.
func (w *world) mayBeHung() bool {
	for _, e := range slices.Backward(w.events) { // several runs can have the same time
		if e.Kind == highlander.EventOverrun || e.Kind == highlander.EventStarted {
			return e.Kind == highlander.EventOverrun && !w.unhealthy.IsZero()
		}
	}
	return false
}

// deadline is when a child must have stopped after a loss: early enough that
// the process can exit before others start.
func (w *world) deadline() time.Time {
	if expires := w.lease.Expires(); !expires.IsZero() {
		return expires.Add(-highlander.ExitMargin)
	}
	return w.lost.Add(highlander.DefaultShutdown)
}

// follows says which events may come after which; "serve" is the call of Serve, and its return.
var follows = map[string]string{
	"serve":        "waiting ineligible serve",
	"waiting":      "acquired ineligible serve",
	"acquired":     "started ineligible lost released",
	"started":      "done failed check-failed stopping lost",
	"failed":       "started gave-up hand-over backoff ineligible lost released",
	"gave-up":      "lost released",
	"done":         "lost released",
	"stopping":     "stopped overrun lost",
	"overrun":      "stopped check-failed lost",
	"lost":         "stopping overrun stopped waiting ineligible eligible serve",
	"stopped":      "waiting started hand-over backoff ineligible lost released serve",
	"released":     "waiting ineligible eligible serve",
	"hand-over":    "lost released",
	"backoff":      "lost released",
	"check-failed": "check-failed unhealthy done failed stopping stopped lost",
	"unhealthy":    "stopping stopped lost",
	"ineligible":   "eligible lost released serve",
	"eligible":     "waiting serve",
}

func (w *world) onEvent(e highlander.Event) {
	w.tl.event(e)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mustFollow(e.Kind.String())
	w.events = append(w.events, e)
	switch e.Kind {
	case highlander.EventOverrun:
		switch e.Err {
		case highlander.ErrShutdown:
			w.must(time.Since(w.ended) == highlander.DefaultShutdown, "overrun %v after ctx ended", time.Since(w.ended))
		case highlander.ErrUnhealthy:
			w.must(time.Since(w.unhealthy) == highlander.DefaultShutdown, "overrun %v after the last check", time.Since(w.unhealthy))
		default:
			w.must(!time.Now().Before(w.deadline()), "overrun before the child had to be gone")
		}
	case highlander.EventUnhealthy:
		w.unhealthy = e.Time
	case highlander.EventFailed, highlander.EventStopped:
		w.countRun(e)
	case highlander.EventHandOver:
		w.must(w.standby, "handed over, but nobody waits")
		w.must(w.inRow > w.intensity || !w.unhealthy.IsZero(), "handed over after %d failures in a row", w.inRow)
	case highlander.EventBackoff:
		w.must(w.backoff && max(w.inRow, w.recentFailures()) > w.intensity, "backed off after %d failures in a row", w.inRow)
	case highlander.EventGaveUp:
		w.must(!w.backoff, "gave up in spite of WithBackoff")
		w.must(w.recentFailures() > w.intensity, "gave up after %d failures", w.recentFailures())
	case highlander.EventStarted:
		w.must(!w.lossSeen, "a child was started without a live lease")
		w.must(!w.endIsSeen, "a child was started after ctx ended")
		w.must(w.doneWith() == nil, "a child that is done was started again")
		w.must(w.backoff || w.recentFailures() <= w.intensity, "restarted after %d failures", w.recentFailures())
		w.must(w.eligible || !w.eligibility, "a child was started on an ineligible node")
		if restarted := w.events[len(w.events)-2].Kind != highlander.EventAcquired; restarted {
			w.must(w.inRow <= w.intensity || !w.standby && !w.backoff, "restarted here after %d failures in a row", w.inRow)
			w.must(w.unhealthy.IsZero() || !w.standby, "an unhealthy child was restarted here, but another node waits")
		}
		w.startedAt, w.passedAt, w.unhealthy = e.Time, e.Time, time.Time{}
	case highlander.EventReleased:
		w.must(e.Token != 0, "released without a token")
	}
	if m, ok := w.armed[e.Kind]; ok {
		delete(w.armed, e.Kind)
		w.interrupt(m)
		w.seen() // by the goroutine of Serve: it must see it from now on
	}
}

// countRun counts the failures in a row; e is the end of a run.
func (w *world) countRun(e highlander.Event) {
	healthyUntil := e.Time
	if failed := w.last(highlander.EventCheckFailed); failed != nil && failed.Time.After(w.passedAt) {
		healthyUntil = w.passedAt
	}
	if healthyUntil.Sub(w.startedAt) >= time.Minute {
		w.inRow = 0
	}

	lastStop, lastLoss := w.last(highlander.EventStopping), w.last(highlander.EventLost)
	exitedCleanly := e.Kind == highlander.EventFailed && strings.Contains(e.Err.Error(), "without an error")
	if exitedCleanly && w.recentFailures() <= w.intensity {
		w.inRow = 0
	} else if e.Kind == highlander.EventFailed || lastStop.Err == highlander.ErrUnhealthy && (lastLoss == nil || lastLoss.Token != e.Token) {
		w.inRow++
	}
}

// last returns the last event of a kind, nil if there is none.
func (w *world) last(kind highlander.EventKind) *highlander.Event {
	for i, e := range slices.Backward(w.events) {
		if e.Kind == kind {
			return &w.events[i]
		}
	}
	return nil
}

// mustFollow checks that an event may come after the last one.
func (w *world) mustFollow(event string) {
	last := "serve"
	if len(w.events) > 0 {
		last = w.events[len(w.events)-1].Kind.String()
	}
	w.must(slices.Contains(strings.Fields(follows[last]), event), "event %v follows %v", event, last)
}

// recentFailures counts those within the restart window.
func (w *world) recentFailures() int {
	n := 0
	for _, e := range w.events {
		if e.Kind == highlander.EventFailed && time.Since(e.Time) <= highlander.DefaultWindow {
			n++
		}
	}
	return n
}

// doneWith returns the event that says that the child is done, nil if it is not.
func (w *world) doneWith() *highlander.Event { return w.find(highlander.EventDone) }

func (w *world) find(kind highlander.EventKind) *highlander.Event {
	for i := range w.events {
		if w.events[i].Kind == kind {
			return &w.events[i]
		}
	}
	return nil
}

// seen notes that Serve must know what has happened so far.
func (w *world) seen() {
	w.endIsSeen = !w.ended.IsZero()
	w.lossSeen = w.lease != nil && w.lease.Err() != nil
}

// settle lets everybody react, then looks at everything.
func (w *world) settle() {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen()
	if w.result == nil {
		return
	}
	select {
	case err := <-w.result:
		w.result = nil
		w.tl.add("-- Serve returns: %v", err)
		w.checkReturn(err)
		return
	default:
	}
	w.checkServing()
}

// checkStarts checks that there is an EventStarted for each start of the child.
// There may be more only where the lease or ctx ended just before the start.
func (w *world) checkStarts() {
	shown, interrupted := 0, 0
	for i, e := range w.events {
		if e.Kind != highlander.EventStarted {
			continue
		}
		shown++
		if i+1 < len(w.events) && (w.events[i+1].Kind == highlander.EventLost || w.events[i+1].Kind == highlander.EventStopping) {
			interrupted++
		}
	}
	w.must(w.starts <= shown && shown-w.starts <= interrupted, "%d starts, but %d events that say so, %d of them interrupted", w.starts, shown, interrupted)
}

func (w *world) checkServing() {
	w.checkStarts()
	now := time.Now()
	ends := w.endIsSeen || w.lossSeen || w.child != nil && !w.unhealthy.IsZero()
	if w.child == nil {
		mayRun := w.lease != nil && !ends && w.doneWith() == nil
		w.must(!mayRun, "there is a lease, but nobody runs")
		return
	}
	w.must(w.lease != nil, "a child runs without a lease")
	w.must(ends == (w.child.Err() != nil), "must the child stop: %v; was it told: %v", ends, w.child.Err() != nil)
	if w.lossSeen && !now.Before(w.deadline()) {
		w.must(w.exited, "the child outlives its lease, and the process goes on")
	}
	w.must(!w.mayBeHung() || w.exited, "an unhealthy child overstays its time, and the process goes on")
	if w.endIsSeen && !w.lossSeen && now.Sub(w.ended) >= highlander.DefaultShutdown {
		w.must(w.find(highlander.EventOverrun) != nil, "the child overstays its time, and nobody says so")
	}
}

func (w *world) checkReturn(err error) {
	w.checkStarts()
	w.mustFollow("serve")
	w.must(w.child == nil, "Serve returned before the child")
	w.must(w.lease == nil, "Serve returned without releasing the lease")
	state := w.single.Status().State
	w.must(state == highlander.Idle, "state is %v after Serve", state)
	done, gaveUp := w.doneWith(), w.find(highlander.EventGaveUp)
	switch {
	case gaveUp != nil:
		w.must(errors.Is(err, highlander.ErrTooManyRestarts), "gave up, but returned %v", err)
	case done != nil && w.releaseWhenDone:
		w.must(err == done.Err, "the child ended with %v, but Serve with %v", done.Err, err)
	case errors.Is(err, highlander.ErrClosed):
		w.must(w.closed, "the cluster is not closed")
	default:
		w.must(!w.ended.IsZero() && errors.Is(err, context.Canceled), "Serve returned %v for no reason", err)
	}
}

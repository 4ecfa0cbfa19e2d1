package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"highlander/internal/base/async"
	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

// EventKind says what happened to a singleton.
type EventKind int

const (
	// EventWaiting: Serve asks for the lease. Also after a loss or a move.
	EventWaiting EventKind = iota + 1
	// EventAcquired: this node got the lease.
	EventAcquired
	// EventStarted: the child runs from now on. Also after a restart.
	EventStarted
	// EventFailed: the child ended, and its Restart wants it to run again; Err is why it
	// ended. A restart follows, EventGaveUp, EventHandOver, EventBackoff or the end of the lease.
	EventFailed
	// EventStopping: the child was told to stop; Err is the cause.
	EventStopping
	// EventOverrun: the child is still running when its time to stop is up. Until
	// it returns its lease is kept; if the lease was lost, another node may
	// have started.
	EventOverrun
	// EventStopped: the child returned after it was told to stop; Err is what it
	// returned.
	EventStopped
	// EventLost: the lease is lost; Err is ErrConflict or ErrLeaseLost.
	EventLost
	// EventDone: the child has run, and this node does not restart it; Err is what it returned.
	// Another node that gets the lease runs it again.
	EventDone
	// EventGaveUp: the child failed too often; Err matches ErrTooManyRestarts.
	EventGaveUp
	// EventReleased: the lease was released; Err is set if the cluster did not
	// confirm that.
	EventReleased
	// EventHandOver: this node releases the lease to a standby, because the child failed too often
	// in a row or is unhealthy; Err is the last failure.
	EventHandOver
	// EventBackoff: the child failed too often, so this node releases the lease and pauses before
	// it waits for the lease again (see WithBackoff); Err is the last failure.
	EventBackoff
	// EventCheckFailed: a health check failed; Err is its error. Failures that
	// HealthCheck.StartPeriod excuses cause no event.
	EventCheckFailed
	// EventUnhealthy: HealthCheck.Retries checks in a row failed; Err is the last failure. The
	// event also occurs when the child is a Supervisor, and one of its children blocks a restart or
	// a hand-over by not stopping in time; Err then names that child.
	EventUnhealthy
	// EventIneligible: the check of WithEligibility began to fail; Err is its error.
	EventIneligible
	// EventEligible: the eligibility check passes again.
	EventEligible
	// EventRestarted: a Supervisor inside the singleton restarts one of its children; Err names
	// that child and says why. The singleton's own child keeps running.
	EventRestarted
)

// logLine is how an event is logged. The zero value is no line.
type logLine struct {
	level  slog.Level
	text   string
	errKey string // the key of Event.Err in the log
}

// eventKinds has the name and the log line of each event. The method overrun logs EventOverrun,
// and the supervisor logs EventRestarted.
var eventKinds = map[EventKind]struct {
	name string
	line logLine
}{
	EventWaiting:  {"waiting", logLine{slog.LevelInfo, "waiting for the lease", "error"}},
	EventAcquired: {"acquired", logLine{slog.LevelInfo, "lease acquired", "error"}},
	EventStarted:  {"started", logLine{slog.LevelInfo, "child started", "error"}},
	EventFailed:   {"failed", logLine{slog.LevelWarn, "child failed", "error"}},
	EventStopping: {"stopping", logLine{slog.LevelInfo, "telling the child to stop", "cause"}},
	EventOverrun:  {name: "overrun"},
	EventStopped:  {"stopped", logLine{slog.LevelInfo, "child stopped", "error"}},
	EventLost:     {"lost", logLine{slog.LevelWarn, "lease lost", "cause"}},
	EventDone:     {"done", logLine{slog.LevelInfo, "child is done; no other node runs it while this node keeps the lease", "error"}},
	EventGaveUp:   {"gave-up", logLine{slog.LevelError, "child failed too often, giving up the lease", "error"}},
	EventReleased: {"released", logLine{slog.LevelInfo, "lease released", "error"}},

	EventHandOver:    {"hand-over", logLine{slog.LevelWarn, "handing the failing child over to another node", "error"}},
	EventBackoff:     {"backoff", logLine{slog.LevelWarn, "child failed too often, backing off", "error"}},
	EventCheckFailed: {"check-failed", logLine{slog.LevelWarn, "health check failed", "error"}},
	EventUnhealthy:   {"unhealthy", logLine{slog.LevelError, "child is unhealthy", "error"}},
	EventIneligible:  {"ineligible", logLine{slog.LevelWarn, "eligibility check failed, not waiting for the lease", "error"}},
	EventEligible:    {"eligible", logLine{slog.LevelInfo, "eligibility check passed", "error"}},
	EventRestarted:   {name: "restarted"},
}

// schedulerLines replace lines of eventKinds for a job or a crontab. Its child only waits for ticks,
// and "child started" would read as the start of a run.
var schedulerLines = map[EventKind]logLine{
	EventStarted:  {slog.LevelInfo, "scheduler started", "error"},
	EventFailed:   {slog.LevelWarn, "scheduler failed", "error"},
	EventStopping: {slog.LevelInfo, "telling the scheduler to stop", "cause"},
	EventStopped:  {slog.LevelInfo, "scheduler stopped", "error"},
	EventGaveUp:   {slog.LevelError, "scheduler failed too often, giving up the lease", "error"},
	EventHandOver: {slog.LevelWarn, "handing the scheduler over to another node", "error"},
	EventBackoff:  {slog.LevelWarn, "scheduler failed too often, backing off", "error"},
}

// electorLines replace lines of eventKinds for a [hooks.Elector], which starts and stops no program.
var electorLines = map[EventKind]logLine{
	EventStarted:  {slog.LevelInfo, "preparing to lead", "error"},
	EventStopping: {slog.LevelInfo, "stepping down", "cause"},
	EventStopped:  {slog.LevelInfo, "stepped down", "error"},
}

// String returns the name of k in lower case.
func (k EventKind) String() string {
	if kind, ok := eventKinds[k]; ok {
		return kind.name
	}
	return fmt.Sprintf("EventKind(%d)", int(k))
}

// repeatsError reports whether an earlier event has had the same error, and logged its stack.
func (k EventKind) repeatsError() bool {
	return k == EventGaveUp || k == EventHandOver || k == EventBackoff || k == EventUnhealthy
}

// Event is one step in the life of a singleton.
type Event struct {
	Time  time.Time
	Kind  EventKind
	ID    string
	Node  string // this node
	Token uint64 // of the lease at that time; zero without one
	Err   error  // see the EventKind; may be nil
}

// emit has an event logged and shown to the observer, and waits for neither. attrs are for the log.
func (l *life) emit(kind EventKind, err error, attrs ...slog.Attr) {
	switch {
	case kind == EventAcquired:
		l.add(&l.acquired)
	case kind == EventLost && errors.Is(err, ErrConflict):
		l.add(&l.conflicts)
	case kind == EventCheckFailed:
		l.add(&l.failures.Checks)
	case kind == EventUnhealthy:
		l.add(&l.failures.Unhealthy)
	}
	event := Event{Time: time.Now(), Kind: kind, ID: l.spec.ID, Node: l.node, Err: err}
	if l.held != nil {
		event.Token = l.held.lease.Token()
		attrs = append(attrs, slog.Uint64("token", event.Token))
		if cause := l.held.lease.LossCause(); kind == EventLost && cause != "" {
			attrs = append(attrs, slog.String("server", string(cause)))
		}
	}
	isUnconfirmed := kind == EventReleased && err != nil // the caller has logged a warning instead
	if line := l.lineFor(kind, err); line.text != "" && !isUnconfirmed {
		if err != nil {
			attrs = append(attrs, slog.Any(line.errKey, err))
		}
		var panicked *PanicError
		if !kind.repeatsError() && errors.As(err, &panicked) {
			attrs = append(attrs, slog.String("stack", string(panicked.Stack)))
		}
		l.logStep(line.level, line.text, attrs)
	}
	l.observe(event)
}

// lineFor returns the log line of an event of this singleton.
func (l *life) lineFor(kind EventKind, err error) logLine {
	switch {
	case kind == EventIneligible && errors.As(err, new(hooks.AsideError)):
		return logLine{slog.LevelInfo, "not waiting for the lease", "cause"}
	case kind == EventDone && l.options.releaseWhenDone:
		return logLine{slog.LevelInfo, "child is done on this node; the next node that gets the lease runs it again", "error"}
	case l.kind.job != nil:
		return cmp.Or(schedulerLines[kind], eventKinds[kind].line)
	case l.kind.isElector:
		return cmp.Or(electorLines[kind], eventKinds[kind].line)
	}
	return eventKinds[kind].line
}

// logStep logs a line that every singleton logs. It needs little stack, unlike the methods of
// slog.Logger: they would double the stack of Serve for good, and a node may have 100,000 of those.
func (l *life) logStep(level slog.Level, text string, attrs []slog.Attr) {
	if level == slog.LevelInfo && l.isFollower() {
		level = slog.LevelDebug
	}
	if l.log.Enabled(context.Background(), level) {
		async.Log(l.log, level, text, append([]slog.Attr{slog.String("id", l.spec.ID), slog.String("node", l.node)}, attrs...))
	}
}

// logger returns the logger for rare lines.
func (l *life) logger() *slog.Logger { return l.log.With("id", l.spec.ID, "node", l.node) }

// observe queues a call of the observer.
func (l *life) observe(event Event) {
	if l.options.observer == nil {
		return
	}
	l.queue(func() {
		defer func() {
			if value := recover(); value != nil {
				l.logger().Error("observer panicked", "event", event.Kind.String(), "panic", value, "stack", string(debug.Stack()))
			}
		}()
		event.Err = safeerr.WithoutPasswords(event.Err)
		l.options.observer(event)
	})
}

// eventsDropped logs that the observer was not called for n events.
func (s *Singleton) eventsDropped(n int) {
	s.log.Warn("the observer was too slow, and events were dropped", "id", s.spec.ID, "events", n)
}

// flush waits until the observer and the log have handled everything, but at most for timeout.
func (l *life) flush(timeout time.Duration) {
	end := time.Now().Add(timeout)
	if l.events != nil {
		l.events.Flush(timeout)
	}
	async.Flush(l.log, time.Until(end))
}

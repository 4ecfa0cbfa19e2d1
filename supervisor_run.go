package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"highlander/internal/async"
)

// supervision is one call of Supervisor.Serve. The goroutine of that call owns all fields.
type supervision struct {
	ctx      context.Context // of Serve
	strategy Strategy
	scope    scope // that from above, with this supervisor's settings
	isTop    bool  // no singleton or supervisor is above
	log      *slog.Logger
	slots    []*slot
	wake     chan struct{} // has an element when a child may have returned
}

// slot is the state of one child.
type slot struct {
	member
	path     string
	policy   restartPolicy
	retired  bool      // it never runs again
	failure  error     // with which it retired
	resumeAt time.Time // the end of its pause; zero unless it pauses

	lasted time.Duration // for how long its last run was healthy

	// These belong to the current run.
	run      *childRun // nil unless it runs
	draining context.Context
	drain    context.CancelCauseFunc
	toldAt   time.Time
	overran  bool
}

func newSupervision(ctx context.Context, sup *Supervisor, above scope) *supervision {
	s := &supervision{ctx: ctx, strategy: sup.strategy, scope: above, isTop: above.logger == nil, wake: make(chan struct{}, 1)}
	if sup.Logger != nil || s.isTop {
		s.log = async.Logger(cmp.Or(sup.Logger, slog.Default()))
		s.scope.plainLog = s.log
	} else {
		s.log = above.logger()
	}

	if s.isTop {
		s.scope.overruns = &overruns{}
		if sup.hasOwnServices() {
			s.scope.ownServices = make(chan struct{})
		}
	}

	s.scope.logger = func() *slog.Logger { return s.log }
	s.scope.maxRestarts = max(0, cmp.Or(sup.MaxRestarts, above.maxRestarts))
	s.scope.window = cmp.Or(sup.Window, above.window)
	sup.scope.Store(&s.scope)

	limit := &restartLimit{max: s.scope.maxRestarts, window: s.scope.window}
	for _, m := range sup.children {
		s.slots = append(s.slots, &slot{member: m, policy: limit.sibling(m.Backoff), path: joinPath(above.path, m.Name)})
	}
	return s
}

// run returns what Serve returns.
func (s *supervision) run(started func()) error {
	if s.isTop { // below, waiting for the log would delay a restart or a release
		defer async.Flush(s.log, async.FlushTime)
	}
	defer s.stop(s.slots, nil)

	s.start(s.slots)
	started()
	err := s.supervise()

	if s.isTop && s.scope.ownServices != nil {
		close(s.scope.ownServices)
	}
	if e, ok := err.(*escalation); ok && e.reason.isFailure() { //nolint:errorlint // a doneError may wrap one
		s.scope.report(treeReport{kind: givingUpBegins})
		s.stop(s.slots, nil)
		s.scope.report(treeReport{kind: givingUpEnds})
	}
	return err
}

// supervise restarts children until ctx ends, it gives up, or they are all done.
func (s *supervision) supervise() error {
	for s.ctx.Err() == nil {
		if i, ok := s.firstReturned(); ok {
			if err := s.handleReturn(i); err != nil {
				return err
			}
			continue
		}
		resume := s.resumePaused()
		if resume == nil && !slices.ContainsFunc(s.slots, s.isUnfinished) {
			return s.result()
		}

		select {
		case <-s.wake:
		case <-resume:
		case <-s.ctx.Done():
		}
	}
	return nil
}

// isUnfinished reports whether c runs, or is a drained singleton. Draining does not make a child done,
// so its supervisor waits until it is told to stop.
func (s *supervision) isUnfinished(c *slot) bool { return c.run != nil || s.isDrained(c) }

// isDrained reports whether c is a singleton that must not run, because a supervisor above is going to
// stop this one.
func (s *supervision) isDrained(c *slot) bool {
	return c.singleton != nil && s.scope.draining.Err() != nil
}

// resumePaused starts the children whose pause is over. It returns a timer for the next one, or nil
// if none pauses any more.
func (s *supervision) resumePaused() <-chan time.Time {
	now := time.Now()
	var due []*slot
	var waits []time.Duration
	for _, c := range s.slots {
		switch {
		case c.resumeAt.IsZero():
		case c.resumeAt.After(now):
			waits = append(waits, c.resumeAt.Sub(now))
		default:
			c.resumeAt = time.Time{}
			due = append(due, c)
		}
	}

	s.start(due)
	if len(waits) == 0 {
		return nil
	}
	return time.After(slices.Min(waits))
}

// firstReturned returns the child that returned first, as the others may have failed because of it.
func (s *supervision) firstReturned() (index int, ok bool) {
	for i, c := range s.slots {
		if c.run != nil && c.run.hasReturned() && (!ok || c.run.returnedAt.Before(s.slots[index].run.returnedAt)) {
			index, ok = i, true
		}
	}
	return index, ok
}

// handleReturn restarts a child that has ended by itself, unless it is done. An error ends Serve.
func (s *supervision) handleReturn(i int) error {
	c := s.slots[i]
	drained := c.singleton != nil && c.draining.Err() != nil
	escalated := escalationOf(c.kind, c.run)
	err := s.forget(c)
	if drained || c.retired {
		return nil
	}

	switch {
	case c.singleton != nil && c.singleton.gaveUp(err): // it has made way for another node, and can be a standby
	case c.singleton != nil && err != nil:
		s.scope.report(treeReport{kind: childFails, err: err})
		return escalate(s.ctx, singletonEnded, failure(err))
	case escalated != nil && escalated.reason.isFailure() && c.policy.backsOff():
		c.policy.noteFailure() // the supervisor within c has made the restarts already
		s.restart(i, s.backOff(c, err, treeReport{kind: escalationEnds, path: c.path, err: failure(err), inRow: c.policy.inRow}))
		return nil
	case escalated != nil:
		return escalate(s.ctx, escalated.reason, failure(err))
	case c.kind.isDone(c.Restart, err):
		c.policy.noteDone()
		return nil
	}

	pause, err := s.countFailure(c, err)
	if err == nil {
		s.restart(i, pause)
	}
	return err
}

// restart restarts child i after a pause, with the siblings that the strategy names.
func (s *supervision) restart(i int, pause time.Duration) {
	group := s.slots[i : i+1]
	switch s.strategy {
	case OneForAll:
		group = s.slots
	case RestForOne:
		group = s.slots[i:]
	}
	s.stop(group, s.ctx.Done())

	// A child that pauses already keeps its pause, and the later ones wait for it.
	resumeAt := time.Now().Add(pause)
	for _, c := range group {
		if c.resumeAt.After(resumeAt) {
			resumeAt = c.resumeAt
		}
		c.resumeAt = resumeAt
	}
	s.resumePaused()
}

// countFailure counts and reports that c has ended with err, which may be nil. It returns the pause
// before the restart, or an escalation if c may not be restarted.
func (s *supervision) countFailure(c *slot, err error) (pause time.Duration, _ error) {
	v := c.policy.noteExit(time.Now(), err)
	err = failure(cmp.Or(err, errReturned))
	report := treeReport{kind: childRestarts, path: c.path, err: fmt.Errorf("%s: %w", c.path, err), inRow: c.policy.inRow, lasted: c.lasted}
	if v.allowsRestart() {
		s.logFailure(slog.LevelWarn, "supervised child failed, restarting it", c, err)
		s.scope.report(report)
		return 0, nil
	}
	if c.policy.backsOff() {
		return s.backOff(c, err, report), nil
	}

	reason, refusal := failedTooOften, err
	if v.isTooFast() {
		reason = failedTooFast
	}
	if c.singleton == nil { // the error of a singleton already says which child has failed too often
		refusal = c.policy.refusal(v, c.path, err)
	}
	escalated := escalate(s.ctx, reason, refusal)

	s.logFailure(slog.LevelError, "supervised child failed too often, stopping its supervisor", c, err)
	report.kind = childEscalates
	s.scope.report(report)
	return 0, escalated
}

// backOff logs and reports that c has failed too often with err, and returns its next pause.
func (s *supervision) backOff(c *slot, err error, report treeReport) time.Duration {
	report.pause = c.policy.nextPause()
	s.logFailure(slog.LevelWarn, "supervised child failed too often, restarting it after a pause", c, err,
		slog.Duration("pause", report.pause.Round(time.Millisecond)))
	s.scope.report(report)
	return report.pause
}

// result returns the error of a supervisor whose children are all done.
func (s *supervision) result() error {
	var failures []error
	for _, c := range s.slots {
		failures = append(failures, c.failure)
	}
	if err := errors.Join(failures...); err != nil {
		return doneError{err}
	}
	return nil
}

// start starts the children of group in order, until ctx ends.
func (s *supervision) start(group []*slot) {
	for _, c := range group {
		if s.ctx.Err() != nil {
			return
		}
		if !c.retired && !s.isDrained(c) {
			s.startChild(c)
		}
	}
}

// startChild returns when the Serve of c is being called, or those of its children if it is a supervisor.
func (s *supervision) startChild(c *slot) {
	c.draining, c.drain = context.WithCancelCause(s.scope.draining)
	c.toldAt, c.overran = time.Time{}, false
	below := s.scope
	below.path, below.draining, below.singleton = c.path, c.draining, c.singleton

	s.log.Debug("starting a supervised child", "child", c.path)
	started := make(chan struct{})
	run := below.newRun(s.ctx)
	go func() {
		defer s.wakeUp()
		run.serve(ServiceFunc(func(ctx context.Context) error {
			if c.kind.supervisor != nil {
				return c.kind.supervisor.serve(ctx, func() { close(started) })
			}
			close(started)
			return c.Service.Serve(ctx)
		}))
	}()
	if c.singleton != nil {
		context.AfterFunc(c.draining, func() { run.cancel(ErrShutdown) })
	}

	c.run = run
	select {
	case <-started:
	case <-run.returned:
	}
}

func (s *supervision) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// stop stops the children of group in reverse order, and waits for all of them. It gives up when
// interrupt is closed; a later call goes on from there.
func (s *supervision) stop(group []*slot, interrupt <-chan struct{}) {
	running := slices.DeleteFunc(slices.Clone(group), func(c *slot) bool { return c.run == nil })
	slices.Reverse(running)

	// A singleton that waited for its turn would go on acquiring leases and starting work.
	for _, c := range running {
		if c.singleton != nil {
			s.tell(c)
		}
		c.drain(nil)
	}

	for _, c := range running {
		s.tell(c)
		if s.await(c, s.scope.urgent.Done(), interrupt); isClosed(interrupt) {
			return
		}
	}

	// After an urgent stop this names the children that overrun.
	for _, c := range running {
		s.await(c, nil, interrupt)
	}

	for _, c := range running {
		select {
		case <-c.run.returned:
			_ = s.forget(c) // it logs the error
		case <-interrupt:
			return
		}
	}
}

// tell tells c to stop, unless it was told or has returned.
func (s *supervision) tell(c *slot) {
	cause := cmp.Or(context.Cause(s.scope.urgent), context.Cause(s.ctx))
	if _, ok := cause.(stopCause); !ok {
		cause = ErrShutdown
	}
	if !c.run.hasReturned() && c.run.stop(cause) {
		c.toldAt = time.Now()
	}
}

// await waits until c has returned, its time to stop is up, or one of the channels is closed.
func (s *supervision) await(c *slot, urgent, interrupt <-chan struct{}) {
	if c.overran || c.run.hasReturned() {
		return
	}

	select {
	case <-c.run.returned:
	case <-urgent:
	case <-interrupt:
	case <-time.After(c.Shutdown - time.Since(c.toldAt)):
		c.overran = true
		s.log.Warn("supervised child is still running after its time to stop", "child", c.path, "shutdown", c.Shutdown)

		// In any other stop, whoever stops this supervisor is watching the time.
		if cause := context.Cause(s.ctx); cause == nil || errors.Is(cause, ErrMoved) {
			err := fmt.Errorf("%s has not stopped within %v", c.path, c.Shutdown)
			s.scope.overruns.add(c.run, err)
			s.scope.report(treeReport{kind: childIsStuck, err: err})
		}
	}
}

// forget ends the run of a child that has returned, and returns its error.
func (s *supervision) forget(c *slot) error {
	run, err := c.run, c.run.err
	stopped := run.told || c.singleton != nil && errors.Is(err, ErrShutdown)
	c.run = nil
	c.drain(nil)
	c.lasted = c.policy.noteRun(run.healthyFor(), run.endedCleanly())
	c.retired = c.Restart == Temporary || (c.singleton == nil && c.kind.isFinal(err))

	switch {
	case err == nil:
	case stopped:
		if !errors.Is(err, context.Canceled) {
			s.logFailure(slog.LevelWarn, "supervised child failed while it stopped", c, err)
		}
	case c.retired:
		c.failure = failure(err)
		if c.kind.supervisor != nil { // it has named and logged its own children
			break
		}
		c.failure = fmt.Errorf("%s: %w", c.path, c.failure)
		s.logFailure(slog.LevelWarn, "supervised child failed and is not restarted", c, err)
		if escalationOf(c.kind, run) == nil { // otherwise its supervisor has reported the failure
			s.scope.report(treeReport{kind: childFails, err: c.failure})
		}
	}

	if c.retired {
		s.scope.report(treeReport{kind: childRetires, path: c.path})
	}
	return err
}

func (s *supervision) logFailure(level slog.Level, text string, c *slot, err error, more ...slog.Attr) {
	attrs := append([]slog.Attr{slog.String("child", c.path), slog.Any("error", err)}, more...)
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		attrs = append(attrs, slog.String("stack", string(panicked.Stack)))
	}
	s.log.LogAttrs(context.Background(), level, text, attrs...)
}

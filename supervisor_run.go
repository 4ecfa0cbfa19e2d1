package highlander

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"highlander/internal/base/async"
	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

// supervision is one call of Supervisor.Serve. The goroutine of that call owns all fields.
type supervision struct {
	ctx      context.Context // of Serve
	strategy Strategy
	limit    *restartLimit
	scope    scope // that from above, with this supervisor's settings
	isTop    bool  // no singleton or supervisor is above
	log      *slog.Logger

	children  *childList
	changes   *subscription // to children
	slots     map[*member]*slot
	forgetter *forgetter

	graceEnded <-chan struct{} // closed when the children are no longer waited for; nil unless isTop

	paused   []*slot   // those with a resumeAt, in any order
	resumeAt time.Time // none of them is due before that
}

// slot is the state of one child.
type slot struct {
	*member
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
	s := &supervision{ctx: ctx, strategy: sup.strategy, scope: above, isTop: above.logger == nil, children: &sup.children}
	if sup.Logger != nil || s.isTop {
		s.log = async.Logger(cmp.Or(sup.Logger, slog.Default()))
		s.scope.plainLog = s.log
	} else {
		s.log = above.logger()
	}

	if s.isTop {
		s.scope.overruns, s.scope.stopping = &overruns{}, &stoppingChildren{}
		s.scope.top, s.scope.topStops = sup, make(chan struct{})
	}

	s.scope.logger = func() *slog.Logger { return s.log }
	s.scope.maxRestarts = max(0, cmp.Or(sup.MaxRestarts, above.maxRestarts))
	s.scope.window = cmp.Or(sup.Window, above.window)
	sup.scope.Store(&s.scope)

	s.limit = &restartLimit{max: s.scope.maxRestarts, window: s.scope.window}
	s.forgetter = newForgetter(s.scope.urgent, s.children)

	members, changes := s.children.subscribe()
	s.changes, s.slots = changes, map[*member]*slot{}
	for _, m := range members {
		s.addSlot(m)
	}
	return s
}

func (s *supervision) addSlot(m *member) *slot {
	s.slots[m] = &slot{member: m, policy: s.limit.sibling(m.Backoff), path: joinPath(s.scope.path, m.Name)}
	return s.slots[m]
}

// allSlots returns the children in the order in which they start.
func (s *supervision) allSlots() []*slot {
	return slices.SortedFunc(maps.Values(s.slots), bySlotPosition)
}

func bySlotPosition(a, b *slot) int { return byPosition(a.member, b.member) }

// run returns what Serve returns.
func (s *supervision) run(started func()) error {
	if s.isTop { // below, waiting for the log would delay a restart or a release
		defer async.Flush(s.log, async.FlushTime)
	}
	defer s.close()

	s.start(s.allSlots()...)
	started()
	err := s.supervise()

	if s.isTop {
		close(s.scope.topStops)
	}
	if e, ok := err.(*escalation); ok && e.reason.isFailure() { //nolint:errorlint // a doneError may wrap one
		s.scope.report(treeReport{kind: givingUpBegins})
		s.stop(s.allSlots(), s.graceEnded)
		s.scope.report(treeReport{kind: givingUpEnds})
	}
	return err
}

// close stops the children, and completes the removals that have come too late for supervise.
func (s *supervision) close() {
	s.stop(s.allSlots(), s.graceEnded)
	s.children.unsubscribe(s.changes)
	for change, ok := s.changes.next(); ok; change, ok = s.changes.next() {
		if change.kind == memberRemoved {
			s.forgetter.forgetAll(change.member.Service)
		}
	}
	s.forgetter.close()
}

// supervise starts and restarts children until ctx ends, it gives up, or they are all done.
func (s *supervision) supervise() error {
	for s.ctx.Err() == nil {
		if change, ok := s.changes.next(); ok {
			if err := s.handleChange(change); err != nil {
				return err
			}
			continue
		}

		var resume <-chan time.Time
		if s.resumePaused(); len(s.paused) > 0 {
			resume = time.After(time.Until(s.resumeAt))
		} else if s.isDone() {
			return s.result()
		}

		select {
		case <-s.changes.wake:
		case <-resume:
		case <-s.ctx.Done():
		}
	}
	return nil
}

// handleChange returns an error if Serve has to end.
func (s *supervision) handleChange(change change) error {
	switch c := s.slots[change.member]; change.kind {
	case memberAdded:
		s.start(s.addSlot(change.member))
	case memberReturned:
		if c.run != nil && c.run.hasReturned() { // otherwise a restart has stopped that run
			return s.handleReturn(c)
		}
	case memberRemoved:
		delete(s.slots, c.member)
		s.scope.report(treeReport{kind: childRetires, path: c.path})
		s.forgetter.forgetAll(c.Service)
	}
	return nil
}

// isDone reports whether no child runs or is expected. Draining does not make a singleton done, so its
// supervisor waits until it is told to stop.
func (s *supervision) isDone() bool {
	if s.children.isDynamic() {
		return false
	}
	for _, c := range s.slots {
		if c.run != nil || s.isDrained(c) {
			return false
		}
	}
	return true
}

// isDrained reports whether c is a singleton that must not run, because a supervisor above is going to
// stop this one.
func (s *supervision) isDrained(c *slot) bool {
	return c.singleton != nil && s.scope.draining.Err() != nil
}

// pause has c start at a time, and not before the end of a pause that it has already.
func (s *supervision) pause(c *slot, until time.Time) {
	if len(s.paused) == 0 || until.Before(s.resumeAt) {
		s.resumeAt = until
	}
	if c.resumeAt.IsZero() {
		s.paused = append(s.paused, c)
	}
	if until.After(c.resumeAt) {
		c.resumeAt = until
	}
}

// resumePaused starts the children whose pause is over.
func (s *supervision) resumePaused() {
	now := time.Now()
	if now.Before(s.resumeAt) {
		return
	}

	var due []*slot
	paused := s.paused
	s.paused = nil
	for _, c := range paused {
		until := c.resumeAt
		c.resumeAt = time.Time{}
		if until.After(now) {
			s.pause(c, until)
		} else {
			due = append(due, c)
		}
	}
	slices.SortFunc(due, bySlotPosition)
	if len(due) > 0 {
		hooks.ConfirmLease(s.ctx) // fails only if ctx has ended, or was detached in order to outlive the lease
	}
	s.start(due...)
}

// handleReturn restarts a child that has ended by itself, unless it is done. An error ends Serve.
func (s *supervision) handleReturn(c *slot) error {
	drained := c.singleton != nil && c.draining.Err() != nil
	escalated := escalationOf(c.kind, c.run)
	err := s.collect(c)
	if errors.Is(err, ErrOverrun) {
		return err
	}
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
		s.restart(c, s.backOff(c, err, treeReport{kind: escalationEnds, path: c.path, err: failure(err), inRow: c.policy.inRow}))
		return nil
	case escalated != nil:
		return escalate(s.ctx, escalated.reason, failure(err))
	case c.kind.isDone(c.Restart, err):
		c.policy.noteDone()
		return nil
	}

	pause, err := s.countFailure(c, err)
	if err == nil {
		s.restart(c, pause)
	}
	return err
}

// restart restarts a child after a pause, with the siblings that the strategy names.
func (s *supervision) restart(failed *slot, pause time.Duration) {
	group := []*slot{failed}
	switch s.strategy {
	case OneForAll:
		group = s.allSlots()
	case RestForOne:
		all := s.allSlots()
		group = all[slices.Index(all, failed):]
	}
	s.stop(group, s.ctx.Done())

	// A child that pauses already keeps its pause, and the later ones wait for it.
	resumeAt := time.Now().Add(pause)
	for _, c := range group {
		s.pause(c, resumeAt)
		resumeAt = c.resumeAt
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
	report.pauses = c.policy.paused
	s.logFailure(slog.LevelWarn, "supervised child failed too often, restarting it after a pause", c, err,
		slog.Duration("pause", report.pause.Round(time.Millisecond)))
	s.scope.report(report)
	return report.pause
}

// result returns the error of a supervisor whose children are all done.
func (s *supervision) result() error {
	var failures []error
	for _, c := range s.allSlots() {
		failures = append(failures, c.failure)
	}
	if err := errors.Join(failures...); err != nil {
		return doneError{err}
	}
	return nil
}

// start starts the children of group in order, until ctx ends.
func (s *supervision) start(group ...*slot) {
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

	run := below.newRun(s.ctx)
	below.isWithin = func(match func(*member) bool) bool {
		return !run.hasReturned() && (match(c.member) || s.scope.isWithin(match))
	}
	if !s.children.beginRun(c.member, run) {
		c.drain(nil)
		return
	}

	s.log.Debug("starting a supervised child", "child", c.path)
	started := make(chan struct{})
	go func() {
		defer s.children.endRun(c.member, run, s.changes)
		run.serve(ServiceFunc(func(ctx context.Context) (err error) {
			defer func() {
				if errors.Is(safeerr.Of(err), ErrOverrun) {
					s.scope.abort(err)
				}
			}()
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

// collect ends the run of a child that has returned, and returns its error.
func (s *supervision) collect(c *slot) error {
	run, err := c.run, c.run.err
	isRemoved := c.isRemoved()
	isDrained := c.singleton != nil && errors.Is(err, ErrShutdown)
	s.scope.stopping.remove(run)
	c.run = nil
	c.drain(nil)
	c.lasted = c.policy.noteRun(run.healthyFor(), run.endedCleanly())
	isFinal := c.singleton == nil && c.kind.isFinal(err)
	c.retired = isRemoved || isFinal || c.Restart == Temporary

	switch {
	case err == nil:
	case run.told, isRemoved, isDrained:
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

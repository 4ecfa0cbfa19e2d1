package highlander

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"highlander/internal/hooks"
)

// starting starts the child, unless the lease or ctx has ended, or this node is not eligible.
func (l *life) starting() step {
	ineligible := l.checkEligibility(l.ctx) // first: the lease may end while it runs
	l.held.lease.Confirm(l.ctx)             // the switch handles a false result: the lease or ctx has ended
	switch {
	case l.leaseEnded():
		l.emit(EventLost, l.lossCause())
		return l.lost
	case l.ctx.Err() != nil:
		l.err = l.interrupted()
		return l.releasing
	case l.held.lease.IsRidingOut():
		l.held.setCondition(cmp.Or(l.held.reason, ReasonDisconnected))
		l.emit(EventLost, ErrLeaseLost)
		return l.lost
	case ineligible != nil:
		return l.withdraw(ineligible)
	}

	if l.restarting {
		l.restarting = false
		l.add(&l.restarts)
	}
	l.show(Running, l.held)
	l.emit(EventStarted, nil)
	l.startChild()
	l.startChecks()
	l.held.reason = ""
	l.held.setCondition("")
	return l.running
}

// treeLink connects one run of the child to the supervisors within it.
type treeLink struct {
	reports  chan treeReport
	overruns *overruns
	stopping *stoppingChildren
	hurry    context.CancelCauseFunc // ends scope.urgent

	escalatedInRow int // the consecutive failures of the child that has escalated last, for the restart policy
}

// startChild runs the child, with a scope for supervisors.
func (l *life) startChild() {
	below := &scope{
		path:        l.spec.ID,
		owner:       l.Singleton,
		maxRestarts: l.spec.MaxRestarts,
		window:      l.spec.Window,
		logger:      l.logger,
		plainLog:    l.log,
		overruns:    &overruns{},
		stopping:    &stoppingChildren{},
		report:      func(treeReport) {},
		isWithin:    l.above.isWithin,
		draining:    context.Background(),
		abort:       l.above.abort,
	}
	l.tree = treeLink{overruns: below.overruns, stopping: below.stopping}
	l.held.update((*failureSeries).noteStart)
	below.urgent, l.tree.hurry = context.WithCancelCause(l.above.urgent)
	run := below.newRun(l.leaseContext())

	if l.kind.job == nil { // a job counts the failures of its runs itself
		reports := make(chan treeReport)
		l.tree.reports = reports
		below.report = func(r treeReport) {
			select {
			case reports <- r:
			case <-run.ctx.Done(): // the state running has ended
			}
		}
	}

	l.child = run
	go run.serve(l.service())
}

// service returns what to call for one run of the child. A job gets its [hooks.Control], with the
// checkpoint of the id for its state. All who call [FromContext] in a job get the second checkpoint.
func (l *life) service() Service {
	job, h := l.kind.job, l.held
	if job == nil {
		return l.spec.Service
	}

	control := hooks.Control{
		State:            l.leaseInfo(),
		Lease:            h.lease,
		CheckEligibility: l.checkEligibilityForRun,
		SetNextStart:     func(t time.Time) { h.nextStart.Store(&t) },
		Shutdown:         l.shutdown(),
		SetHung: func(err error) {
			l.showHung(err != nil)
			h.setStuck(l.node, err)
		},
		ReportRun:       func(end hooks.RunEnd) { l.reportRunEnd(h, end) },
		InheritFailures: func(runs hooks.FailedRuns) { h.update(func(s *failureSeries) { s.inherit(runs) }) },
	}
	if e := l.options.eligibility; e != nil {
		control.EligibilityInterval = e.Interval
	}
	if l.options.exitOnOverrun {
		control.Exit = func() {
			l.logger().Error("run does not return; ending the process")
			l.flush(exitGrace)
			l.exit(1)
		}
	}
	return ServiceFunc(func(ctx context.Context) error { return job.Serve(ctx, control) })
}

// leaseInfo describes the lease that this node holds.
func (l *life) leaseInfo() LeaseInfo {
	return LeaseInfo{ID: l.spec.ID, Node: l.node, Since: l.held.since, lease: l.held.lease}
}

// leaseContext returns the context of Serve, with the lease for [FromContext].
func (l *life) leaseContext() context.Context {
	info := l.leaseInfo()
	info.ofJob = l.kind.job != nil
	return hooks.WithHolder(l.ctx, childLease{info, l.held})
}

// running waits until the child has returned or has to stop. If several things happen at once, the
// first in this order counts: the child is done, the lease is lost, ctx ended, a move, the child
// failed, a health check failed. After a loss, ErrShutdown would tell the child that it still has the lease.
func (l *life) running() step {
	for moves := false; ; {
		var check checkResult
		var look <-chan time.Time
		if l.options.exitOnOverrun && !l.held.lease.Expires().IsZero() { // the cluster may report the end of the lease too late
			look = time.After(l.untilLook())
		}
		select {
		case <-l.child.returned:
		case <-l.held.lease.Done():
		case <-l.ctx.Done():
		case <-l.held.moving:
			moves = true
		case check = <-l.monitor.results:
			if check.err == nil {
				l.handlePassedCheck()
			}
		case report := <-l.tree.reports:
			l.handleTreeReport(report)
		case <-look:
		case <-l.recoveryTimer():
			l.showHealthy()
		}

		returned := l.child.hasReturned() // read once: a child that returns between two cases would count as failed
		switch {
		case returned && l.kind.isDone(l.spec.Restart, l.child.err):
			l.noteDone(l.forgetChild())
			l.emit(EventDone, l.finished.err)
			return l.done
		case l.leaseEnded():
			return l.losing
		case l.ctx.Err() != nil:
			return l.stopping
		case moves:
			return l.moving
		case returned:
			return l.failing
		case check.err != nil:
			l.handleFailedCheck(check)
		}
		if l.child.unhealthy != nil {
			return l.unhealthy
		}
	}
}

// recoveryTimer fires when the child has outlasted its failures. It is nil if there are none.
func (l *life) recoveryTimer() <-chan time.Time {
	series := l.held.snapshot()
	if !series.isFailing() || l.child.givingUp > 0 || l.options.health != nil { // with a health check, it takes one that passes
		return nil
	}
	return time.After(time.Until(l.child.healthySince.Add(series.recoveryTime())))
}

// showHealthy tells the series for how long the child has been healthy, which may end the series.
func (l *life) showHealthy() {
	if l.child.givingUp > 0 {
		return
	}
	l.held.update(func(s *failureSeries) { s.noteHealthy(l.child.healthyAt(time.Now())) })
	l.held.setCondition("")
}

// startChecks starts checking the child, if there is a health check.
func (l *life) startChecks() {
	health := l.options.health
	if health == nil {
		return
	}
	countFrom := l.child.startedAt.Add(health.StartPeriod)
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.leaseContext()))
	results, ended := make(chan checkResult), make(chan struct{})
	go func() {
		defer close(ended)
		monitorHealth(ctx, l.healthChecker, health.Interval, countFrom, results)
	}()
	l.monitor = healthMonitor{results: results, stop: func() {
		cancel()
		<-ended
	}}
}

// stopChecks stops checking the child, and cancels a check in progress.
func (l *life) stopChecks() {
	if l.monitor.stop != nil {
		l.monitor.stop()
		l.monitor = healthMonitor{}
	}
}

// handlePassedCheck notes for how long the child has now been healthy.
func (l *life) handlePassedCheck() {
	l.child.passedAfter = time.Since(l.child.healthySince)
	l.child.checkFailing = false
	l.showHealthy()
}

// handleFailedCheck reports a failed check, and marks the child as unhealthy if it was the
// last one allowed.
func (l *life) handleFailedCheck(failed checkResult) {
	l.child.checkFailing = true
	retries := l.options.health.Retries
	l.emit(EventCheckFailed, failed.err, slog.Int("failures", failed.inRow), slog.Int("retries", retries))
	if failed.inRow >= retries {
		l.stopChecks()
		l.child.unhealthy = failed.err
		l.emit(EventUnhealthy, failed.err)
	}
}

// handleTreeReport shows what has happened to a supervised child.
func (l *life) handleTreeReport(r treeReport) {
	switch r.kind {
	case childIsStuck:
		l.showHealthy()
		l.child.unhealthy = r.err
		l.emit(EventUnhealthy, r.err)
	case childRestarts, escalationEnds:
		l.add(&l.restarts)
		if r.kind == childRestarts { // otherwise childEscalates has counted it
			l.add(&l.failures.Exits)
		}
		l.emit(EventRestarted, r.err)
		if r.inRow == 0 {
			l.held.update(func(s *failureSeries) { s.noteCleanExitBelow(r.path) })
			l.held.setCondition("")
			return
		}
		if r.kind == childRestarts { // otherwise the healthy time has ended with childEscalates
			l.showHealthy()
		}
		l.reportFailure(r.err, func(s *failureSeries, e failureEvent) {
			s.noteFailureBelow(e, r.path, r.lasted)
			s.notePausesBelow(r.path, r.pauses)
		})
		l.held.setCondition("")
	case childEscalates:
		l.add(&l.failures.Exits)
		l.showHealthy()
		l.tree.escalatedInRow = r.inRow
	case givingUpBegins, givingUpEnds:
	case childFails:
		l.add(&l.failures.Exits)
		l.reportFailure(r.err, (*failureSeries).noteUncounted)
		return
	case childRetires:
		l.held.update(func(s *failureSeries) { s.noteRetired(r.path) })
		l.held.setCondition("")
		return
	}

	l.child.noteTreeFailure(time.Now(), r)
}

// forgetChild forgets a child that has returned, and returns its run.
func (l *life) forgetChild() *childRun {
	run := l.child
	l.child = nil
	if errors.Is(run.err, ErrOverrun) {
		l.nestedOverrun = run.err
	}
	l.tree.hurry(nil) // frees the context
	l.stopChecks()
	l.showHung(false)
	l.held.setStuck(l.node, nil)
	l.noteRun(run)
	l.waitingSince = time.Now()
	return run
}

// noteRun forgets earlier failures and pauses if a child that has returned was healthy for long enough.
func (l *life) noteRun(run *childRun) {
	healthyFor := l.policy.noteRun(run.healthyFor(), run.endedCleanly())
	failedBelow := !run.healthySince.Equal(run.startedAt) // a supervised child has failed during the run

	// Otherwise the series has a failure already that came after the healthy time.
	if !failedBelow && run.unhealthy == nil {
		l.held.update(func(s *failureSeries) { s.noteHealthy(healthyFor) })
	}
}

package highlander

import (
	"context"
	"time"
)

// This file has what a singleton does for the supervisors within its child.

// treeLink connects one run of the child to the supervisors within it.
type treeLink struct {
	reports   chan treeReport
	overruns  *overruns
	hurry     context.CancelCauseFunc // ends scope.urgent
	escalated string                  // the path of the child that has escalated last
}

// startChild runs the child, with a scope for supervisors.
func (l *life) startChild() {
	below := &scope{
		path:        l.spec.ID,
		maxRestarts: l.spec.MaxRestarts,
		window:      l.spec.Window,
		logger:      l.logger,
		plainLog:    l.log,
		overruns:    &overruns{},
		report:      func(treeReport) {},
		draining:    context.Background(),
	}
	l.tree = treeLink{overruns: below.overruns}
	l.held.update((*failureSeries).noteStart)
	below.urgent, l.tree.hurry = context.WithCancelCause(scopeOf(l.ctx).urgent)
	run := newChildRun(withScope(l.leaseContext(), below))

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

// handleTreeReport shows what has happened to a supervised child. It reports whether the time for
// which the tree has been healthy begins anew.
func (l *life) handleTreeReport(r treeReport) (failed bool) {
	switch r.kind {
	case childIsStuck:
		l.child.unhealthy = r.err
		l.emit(EventUnhealthy, r.err)
	case childRestarts:
		l.add(&l.restarts)
		l.add(&l.failures.Exits)
		l.emit(EventRestarted, r.err)
		if r.inRow == 0 {
			return false
		}
		l.reportFailure(r.err, func(s *failureSeries, i incident) { s.noteFailureBelow(i, r.path, r.inRow) })
		l.held.setCondition("")
	case childEscalates:
		l.add(&l.failures.Exits)
		l.tree.escalated = r.path
	case childFails:
		l.add(&l.failures.Exits)
		l.reportFailure(r.err, (*failureSeries).noteUncounted)
		return false
	case childRetires:
		l.forgetSubtree(r.path)
		return false
	}

	l.child.noteTreeFailure(time.Now(), r.kind != childRestarts)
	return true
}

// hangIfTreeIsStuck is called during a move whose time is up. A tree whose other children have
// stopped does its work nowhere, so it is unhealthy, as it is when a child holds up a restart.
func (l *life) hangIfTreeIsStuck() {
	if err := l.tree.overruns.stuck(); err != nil && l.child.unhealthy == nil {
		l.stopChecks()
		l.child.unhealthy = err
		l.emit(EventUnhealthy, err)
		l.hang()
	}
}

// forgetSubtree stops showing the failures of children that never run again: they are no crash loop.
func (l *life) forgetSubtree(root string) {
	l.held.update(func(s *failureSeries) { s.noteRetired(root) })
	l.held.setCondition("")

	if isBelow(l.tree.escalated, root) { // the escalation ends here, and the rest of the tree goes on
		l.tree.escalated, l.child.givenUp = "", false
	}
}

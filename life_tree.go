package highlander

import (
	"context"
	"time"

	"highlander/internal/child"
)

// This file has what a singleton does for the supervisors within its child.

// treeLink connects one run of the child to the supervisors within it.
type treeLink struct {
	reports        chan treeReport
	hurry          context.CancelCauseFunc // ends scope.urgent
	failuresBefore int                     // Singleton.failedInRow without the failures of this run
}

// startChild runs the child, with a scope for supervisors.
func (l *life) startChild() {
	below := &scope{
		path:        l.spec.ID,
		maxRestarts: l.spec.MaxRestarts,
		window:      l.spec.Window,
		logger:      l.logger,
		plainLog:    l.log,
		report:      func(treeReport) {},
		draining:    context.Background(),
	}
	l.tree = treeLink{failuresBefore: l.failedInRow}
	below.urgent, l.tree.hurry = context.WithCancelCause(scopeOf(l.ctx).urgent)
	run := newChildRun(withScope(l.leaseContext(), below))

	if _, isJob := l.spec.Service.(child.Job); !isJob { // a job counts the failures of its runs itself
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
	go run.serve(l.spec.Service)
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
		l.emit(EventRestarted, r.err)
		if r.inRow == 0 {
			return false
		}
		l.failedInRow = max(l.failedInRow, l.tree.failuresBefore+r.inRow)
		l.setCondition("")
	case childEscalates: // the state failing counts it when the tree has returned
	}

	l.child.noteTreeFailure(time.Now(), r.kind != childRestarts)
	return true
}

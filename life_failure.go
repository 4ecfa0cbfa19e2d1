package highlander

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"highlander/internal/child"
	"highlander/internal/monitoring"
	"highlander/internal/safeerr"
)

// This file keeps the [Failure] of an id. Each holder continues that of the last one, so a crash
// loop is one series, however often the id moves or its processes restart.

// The longest texts of a Failure. It has to fit into the record of an id, beside the history.
const (
	maxFailureErrorLen    = 240
	maxFailureOutputLen   = 1000
	maxFailureOutputLines = 10
)

// inheritFailure begins the condition of a new lease with the last failure of the id.
func (l *life) inheritFailure() {
	if inheritor, ok := l.held.lease.(failureInheritor); ok {
		l.held.failure = inheritor.InheritedFailure()
	}
	if l.held.failure = cmp.Or(l.held.failure, l.lastFailure); l.held.failure != nil { // the cluster may have lost it
		l.held.setStuck(l.node, nil)
	}
}

// noteFailure records a failure of the child, which makes inRow consecutive ones.
func (l *life) noteFailure(err error, inRow int) {
	before := l.held.failuresInRow()
	failure := l.recordFailure(err, inRow)
	if before < child.CrashLoopFailures && inRow >= child.CrashLoopFailures {
		monitoring.RaiseAlarm(l.ctx, l.spec.ID, failure, false)
	}
}

// noteNextFailure records one more failure in a row.
func (l *life) noteNextFailure(err error) { l.noteFailure(err, l.held.failuresInRow()+1) }

// noteFinalFailure records the failure of a child that will not run again.
func (l *life) noteFinalFailure(err error) {
	monitoring.RaiseAlarm(l.ctx, l.spec.ID, l.recordFailure(err, l.held.failuresInRow()+1), true)
}

func (l *life) recordFailure(err error, inRow int) Failure {
	failure := newFailure(time.Now(), l.node, fmt.Sprint(err), child.EvidenceOf(err))
	l.held.changeFailure(func(last Failure) Failure {
		failure.continueSeries(last, inRow)
		return failure
	})
	return failure
}

// noteCleanExit ends the series of failures, unless those are clean exits that come too fast.
func (l *life) noteCleanExit() {
	if !strings.HasSuffix(l.held.currentFailure().Error, errReturned.Error()) {
		l.held.lowerFailuresInRow(0)
	}
}

// noteRunEnd records the result of a run of a job. The goroutine of the job calls it.
func (l *life) noteRunEnd(h *held, end child.RunEnd) {
	failure := newFailure(end.Time, end.Node, end.Error, end.Evidence)
	failure.Tick = end.Tick.UTC()

	h.changeFailure(func(last Failure) Failure {
		isSameRun := last.Tick.Equal(end.Tick)
		switch {
		case end.Corrects && !isSameRun:
			return last
		case end.Corrects && end.Error == "":
			h.displaced.continueSeries(last, 0)
			return h.displaced
		case end.Error == "" && last.Tick.After(end.Tick) && last.Tick.Before(end.Time):
			return last // a later tick has failed while this run was going
		case end.Error == "":
			last.continueSeries(last, 0)
			return last
		case end.Corrects:
			failure.continueSeries(last, last.InRow)
			return failure
		case last.Tick.IsZero():
			failure.continueSeries(last, 1)
		default:
			failure.continueSeries(last, last.InRow+1)
		}
		h.displaced = last
		return failure
	})

	if end.Error != "" && !end.Corrects {
		monitoring.RaiseAlarm(l.ctx, l.spec.ID, failure, false)
	}
}

func newFailure(at time.Time, node, text string, evidence child.Evidence) Failure {
	return Failure{
		Time:     at.UTC().Truncate(time.Millisecond),
		Node:     node,
		Error:    safeerr.Line(safeerr.HidePasswords(text), maxFailureErrorLen),
		ExitCode: evidence.ExitCode,
		Output:   safeerr.Tail(safeerr.HidePasswords(evidence.Output), maxFailureOutputLines, maxFailureOutputLen),
	}
}

// continueSeries makes f the failure number inRow of a series, after last.
func (f *Failure) continueSeries(last Failure, inRow int) {
	f.InRow = inRow
	switch {
	case inRow == 0:
		f.Since = time.Time{}
	case last.InRow > 0 && last.Tick.IsZero() == f.Tick.IsZero():
		f.Since = last.Since
	default:
		f.Since = f.Time
	}
}

// currentFailure returns the last failure, or the zero value.
func (h *held) currentFailure() Failure {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failure == nil {
		return Failure{}
	}
	return *h.failure
}

// failuresInRow counts the consecutive failures of the child itself, not those of a job's runs.
func (h *held) failuresInRow() int {
	if last := h.currentFailure(); last.Tick.IsZero() {
		return last.InRow
	}
	return 0
}

// lowerFailuresInRow records that the child has recovered from all but inRow of its failures.
func (h *held) lowerFailuresInRow(inRow int) {
	h.changeFailure(func(last Failure) Failure {
		if last.Tick.IsZero() && inRow < last.InRow {
			last.continueSeries(last, inRow)
		}
		return last
	})
}

// setStuck records why the child, which runs on node, cannot do its work. nil says that it can.
func (h *held) setStuck(node string, err error) {
	h.changeFailure(func(last Failure) Failure {
		if err == nil {
			last.Stuck = false
			return last
		}

		failure := newFailure(time.Now(), node, fmt.Sprint(err), child.Evidence{})
		if last.Stuck {
			failure.Time = last.Time
		}
		if last.Tick.IsZero() {
			failure.continueSeries(last, last.InRow)
		}
		failure.Stuck = true
		return failure
	})
}

// changeFailure replaces the last failure, and tells the cluster if it has changed.
func (h *held) changeFailure(change func(last Failure) Failure) {
	h.mu.Lock()
	defer h.mu.Unlock()

	var last Failure
	if h.failure != nil {
		last = *h.failure
	}
	if next := change(last); next != last {
		h.failure = new(next)
		h.publish(h.condition)
	}
}

package highlander

import (
	"fmt"
	"time"

	"highlander/internal/child"
	"highlander/internal/monitoring"
)

// inheritFailure begins the series of a new lease with the last failure of the id.
func (l *life) inheritFailure() {
	var stored *Failure
	if inheritor, ok := l.held.lease.(failureInheritor); ok {
		stored = inheritor.InheritedFailure()
	}
	l.held.series = l.lastSeries.nextLease(stored) // no other goroutine uses it yet
	l.held.update((*failureSeries).noteUnstuck)
}

// recordFailure passes a failure of the child to note, which is a method of the series. It returns
// the failure as it is shown, and whether it begins a crash loop.
func (l *life) recordFailure(err error, note func(*failureSeries, incident)) (_ Failure, beginsLoop bool) {
	i := newIncident(time.Now(), l.node, err)
	l.held.update(func(s *failureSeries) {
		wasLoop := s.isCrashLoop()
		note(s, i)
		i, beginsLoop = valueOf(s.last), s.isCrashLoop() && !wasLoop
	})
	return i.Failure, beginsLoop
}

// reportFailure is recordFailure, and raises the alarm when a crash loop begins.
func (l *life) reportFailure(err error, note func(*failureSeries, incident)) {
	if failure, beginsLoop := l.recordFailure(err, note); beginsLoop {
		monitoring.RaiseAlarm(l.ctx, l.spec.ID, failure, false)
	}
}

// reportRunEnd records the result of a run of a job, and raises the alarm if it is a new failure.
// The goroutine of the job calls it.
func (l *life) reportRunEnd(h *held, end child.RunEnd) {
	var last incident
	h.update(func(s *failureSeries) {
		s.noteRunEnd(end)
		last = valueOf(s.last)
	})
	if end.Error != "" && !end.Corrects {
		monitoring.RaiseAlarm(l.ctx, l.spec.ID, last.Failure, false)
	}
}

// update changes the series, and tells the cluster if the last failure has changed. The cluster
// learns the count of this node with the next setCondition.
func (h *held) update(change func(*failureSeries)) {
	h.mu.Lock()
	defer h.mu.Unlock()

	before := h.series.failure()
	change(&h.series)
	if h.series.failure() != before {
		h.publish(h.condition)
	}
}

// snapshot returns a copy of the series, for reading.
func (h *held) snapshot() *failureSeries {
	h.mu.Lock()
	defer h.mu.Unlock()
	return new(h.series)
}

// setStuck records why the child, which runs on node, cannot do its work. nil says that it can.
func (h *held) setStuck(node string, err error) {
	if err == nil {
		h.update((*failureSeries).noteUnstuck)
		return
	}
	failure := newFailure(time.Now(), node, fmt.Sprint(err), child.Evidence{})
	h.update(func(s *failureSeries) { s.noteStuck(failure) })
}

package cron

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
)

// A holder that loses its lease may know more than the saved state shows: that it never started
// the attempt that it has saved, or how that attempt has ended. It keeps a report of that, and the
// next holder applies it.

// reportWait is how long a holder waits for the report on an attempt that it has found open. After
// an outage, the other node needs that time to reconnect.
const reportWait = 10 * time.Second

// attemptReport says what has become of an attempt.
type attemptReport struct {
	key     string // entry.Key
	attempt int    // entry.Attempts
	started bool

	// end is that of the attempt. If it was not started, end is that of the attempt before, if any.
	end attemptEnd

	// nodeBefore is where the attempt before was started. A message has no room for it, so a holder on
	// another node keeps the node of the attempt that was not started.
	nodeBefore string
}

// undo takes back from e an attempt that was not started.
func (r attemptReport) undo(e *entry) {
	e.Attempts--
	e.Node = cmp.Or(r.nodeBefore, e.Node)
	if e.StartBefore != 0 {
		e.Late, e.StartBefore = int64(e.StartBefore-e.Tick), 0
	}
	e.setEnd(r.end)
}

// String returns the report as a message, which has no room for the output:
// "cron report KEY ATTEMPT STARTED OUTCOME MILLIS BACKGROUND EXITCODE CAUSE".
func (r attemptReport) String() string {
	head := fmt.Sprintf("cron report %s %d %t %s %d %s %d ",
		r.key, r.attempt, r.started, r.end.outcome, r.end.took.Milliseconds(), r.end.background, r.end.evidence.ExitCode)
	return head + safeerr.Line(safeerr.ForStorage(r.end.cause), highlander.MaxMessageLen-len(head))
}

func parseReport(message string) (r attemptReport, ok bool) {
	rest, ok := strings.CutPrefix(message, "cron report ")
	words := strings.SplitN(rest, " ", 8)
	if !ok || len(words) != 8 {
		return attemptReport{}, false
	}

	attempt, attemptErr := strconv.Atoi(words[1])
	started, startedErr := strconv.ParseBool(words[2])
	millis, millisErr := strconv.ParseInt(words[4], 10, 64)
	exitCode, exitCodeErr := strconv.Atoi(words[6])
	end := attemptEnd{outcome: Outcome(words[3]), took: time.Duration(millis) * time.Millisecond, background: Background(words[5]), cause: words[7]}
	end.evidence.ExitCode = exitCode
	end.byOperator = end.outcome == Interrupted && cronline.MeansStopped(end.cause)
	ok = cmp.Or(attemptErr, startedErr, millisErr, exitCodeErr) == nil && (end.outcome == Succeeded || end.outcome.IsFailure())
	return attemptReport{key: words[0], attempt: attempt, started: started, end: end}, ok
}

// isAbout reports whether e is the attempt of the report, and its outcome is still unknown. A node
// of release 0.2 keeps the key when it starts another attempt.
func (r attemptReport) isAbout(e entry) bool {
	return e.Key != "" && e.Key == r.key && e.Attempts == r.attempt && (e.Outcome == "" || e.Outcome == Interrupted)
}

// openRunOf returns the open run that r is about, or nil.
func (s *state) openRunOf(r attemptReport) *entry {
	for _, run := range s.openRuns() {
		if r.isAbout(*run) {
			return run
		}
	}
	return nil
}

// awaitsReport reports whether the runs that are going are those of an earlier holder.
func (m *stateMachine) awaitsReport() bool { return !m.reportDue.IsZero() }

// beginReportWait has the open runs of an earlier holder wait for their reports. The end of the wait is
// saved, or holders that each live for less than reportWait would never get to the next tick.
func (m *stateMachine) beginReportWait(now time.Time) {
	for _, run := range m.runsInProgress() {
		if latest := milliOf(now.Add(reportWait)); run.WaitEnds == 0 || run.WaitEnds > latest {
			run.WaitEnds = latest
			m.changed = true
		}
		m.reportDue = run.WaitEnds.time()
	}
}

// abandonRuns records the open runs of an earlier holder as interrupted. They keep their keys, as
// the reports may yet come.
func (m *stateMachine) abandonRuns(now time.Time) {
	known := len(m.ended)
	for _, run := range slices.Backward(m.runsInProgress()) {
		m.endAttempt(now, run, attemptEnd{outcome: Interrupted, cause: "the node died or lost the lease"})
	}

	for i := known; i < len(m.ended); i++ {
		m.ended[i].provisionalUntil = m.reportDue
	}
	m.reportDue = time.Time{}
}

// applyReport applies a report, unless the state has moved on or has it already.
func (m *stateMachine) applyReport(now time.Time, r attemptReport) {
	run := m.openRunOf(r)
	if run == nil {
		if i := slices.IndexFunc(m.Results, r.isAbout); i >= 0 {
			m.correctResult(now, i, r)
		}
		return
	}

	run.Key = ""
	if r.started || run != m.Run {
		m.endAttempt(now, run, r.end)
	} else {
		m.undoAttempt(now, r)
	}
	if len(m.runsInProgress()) == 0 {
		m.reportDue = time.Time{}
	}
}

// undoAttempt undoes prepareAttempt. The attempt is due again at once, also for a holder of release 0.2,
// which takes a run without attempts for one to rerun.
func (m *stateMachine) undoAttempt(now time.Time, r attemptReport) {
	m.log.Warn("run could not start, and is due again", "tick", m.format(m.Run.Tick.time()), "due_on", m.Run.Node)
	r.undo(m.Run)
	m.RetryAt = milliOf(now)
	m.changed = true
}

// correctResult replaces the result at index i, which was recorded as interrupted for want of r.
func (m *stateMachine) correctResult(now time.Time, i int, r attemptReport) {
	e := m.Results[i]
	e.Key = ""
	m.count(string(Interrupted), -1)

	switch {
	case r.started:
		r.end.evidence.Output = cmp.Or(r.end.evidence.Output, e.evidence.Output)
		e.setEnd(r.end)
	case e.Attempts > 1:
		r.undo(&e)
	case !e.Manual && m.Run == nil && e.Tick == milliOf(m.Last): // still the latest tick
		m.Results = slices.Delete(m.Results, i, i+1)
		m.Run, e.Acknowledged = &e, 0
		m.undoAttempt(now, r)
		m.noteEnd(e.asMissed(), true)
		return
	default:
		e = e.asMissed()
	}

	m.log.Info("the result of a run has arrived late", "tick", m.format(e.Tick.time()), "outcome", e.Outcome)
	m.Results[i] = e
	m.count(string(e.Outcome), 1)
	m.noteEnd(e, true)
}

const (
	// deliveries is how often a report is sent. Messages may be lost, and repeating one does no harm.
	deliveries = 3

	deliveryInterval = time.Second
	holderInterval   = 100 * time.Millisecond // the first pause while there is no new holder
)

// unsavedReports has the reports that a holder could not save.
type unsavedReports struct {
	token   uint64 // of its lease
	reports []attemptReport
}

// reportSender takes the reports of this node's last holder to the next one, on whichever node that is.
type reportSender struct {
	cluster highlander.Cluster
	id      string
	pending chan unsavedReports // has room for the newest
}

func newReportSender(s highlander.Cluster, id string) *reportSender {
	return &reportSender{cluster: s, id: id, pending: make(chan unsavedReports, 1)}
}

// replace gives the courier a parcel in place of the last one. It does not block. Only the
// holder calls it, and there is one at a time.
func (s *reportSender) replace(unsaved unsavedReports) {
	select {
	case <-s.pending:
	default:
	}
	s.pending <- unsaved
}

// run delivers parcels until ctx ends, or until served is closed and the last one is delivered.
func (s *reportSender) run(ctx context.Context, served <-chan struct{}) {
	sender, ok := s.cluster.(highlander.MessageSender)
	if !ok {
		return
	}

	var (
		current unsavedReports
		left    int
		next    <-chan time.Time
		pauses  = retry.Backoff{First: holderInterval, Max: deliveryInterval}
	)
	for served != nil || next != nil || len(s.pending) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-served:
			served = nil
			continue
		case current = <-s.pending:
			left = deliveries
			pauses.Reset()
		case <-next:
		}

		switch {
		case len(current.reports) == 0 || left == 0:
			next = nil
		case s.deliver(ctx, sender, current):
			left--
			next = time.After(deliveryInterval)
		default:
			next = time.After(pauses.Next())
		}
	}
}

// deliver sends the reports, and reports whether the id has a later holder that they were sent to.
func (s *reportSender) deliver(ctx context.Context, sender highlander.MessageSender, unsaved unsavedReports) bool {
	ctx, cancel := context.WithTimeout(ctx, reportWait/2)
	defer cancel()
	if holder, err := s.cluster.Lookup(ctx, s.id); err != nil || holder.Token <= unsaved.token {
		return false
	}

	for _, r := range unsaved.reports {
		if sender.Send(ctx, s.id, r.String()) != nil {
			return false
		}
	}
	return true
}

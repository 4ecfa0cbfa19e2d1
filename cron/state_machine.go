package cron

import (
	"crypto/rand"
	"log/slog"
	"slices"
	"time"

	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

const (
	// maxReruns keeps a job that kills its node from killing all of them for ever.
	maxReruns = 3

	maxRetryDelay = time.Hour
)

// stateMachine decides what becomes of each tick, and records that in a state. Apart from logging, it
// does no I/O and reads no clock. The holder saves the state after each change, and only then starts
// an attempt that the ledger has begun.
type stateMachine struct {
	*state
	plan *plan
	node string
	log  *slog.Logger

	queueClient queueClient

	reportDue          time.Time // until then, the open runs of an earlier holder wait for their reports
	droppedAfterSave   bool      // a tick was dropped or put back after its save, and no attempt has started since
	takeOverRunPending bool      // the job runs at each take-over, and this holder has not begun that run
	crontabPaused      bool      // the job's crontab is paused as a whole
	knowsCrontab       bool      // crontabPaused has been set
	leaving            bool      // the runs were told to stop because this holder ends
	inBackground       int       // attempts of this holder whose background processes are running
	hasDaemons         bool      // as of the request that is being handled

	// Since the last save.
	unsaved []attemptReport // what this node knows of its attempts beyond the saved state
	changed bool
	notRun  []entry  // series of ticks that did not run
	ended   []runEnd // runs whose results are final
}

// newState returns the state of a first deploy, which does not catch up.
func newState(p *plan, now time.Time) *state {
	s := &state{Format: stateFormat, Since: milliOf(now), Last: now.UTC()}
	s.setSchedule(p)
	return s
}

func (s *state) setSchedule(p *plan) {
	s.Schedule = safeerr.Line(p.text, maxScheduleLen)
	s.Zone = safeerr.Line(p.Zone.String(), maxZoneLen)
	s.Digest = p.digest
	s.setLast(p, s.Last)
}

func (s *state) setLast(p *plan, last time.Time) {
	s.Last = last.UTC()
	s.Next, s.Queued = time.Time{}, 0
	if !s.Paused {
		s.Next = nextTick(p.schedule, s.Last).UTC()
	}
}

// takeOver continues the state of an earlier holder. mayReport says whether that one may soon tell
// what has become of the runs that it has left open.
func (m *stateMachine) takeOver(now time.Time, mayReport bool) {
	m.applyUnsaved(now)
	m.abandonBackground()
	if mayReport && slices.ContainsFunc(m.runsInProgress(), func(run *entry) bool { return run.Key != "" }) {
		m.beginReportWait(now)
	} else {
		m.abandonRuns(now)
	}
	m.adoptSchedule(now)
}

// adoptSchedule replaces the schedule in the state with that of the plan, if they differ.
func (m *stateMachine) adoptSchedule(now time.Time) {
	if !m.scheduleChanged() {
		return
	}

	m.log.Info("job has a new schedule; not catching up", "old", m.Schedule, "old_zone", m.Zone)
	if isDue(m.Next, now) { // the only tick of the old schedule that is known here
		m.recordNotRun(Missed, m.Next, 1)
	}
	if now.After(m.Last) {
		m.Last = now
	}
	m.setSchedule(m.plan)
	m.changed = true
}

func (m *stateMachine) scheduleChanged() bool {
	if m.Digest != m.plan.digest {
		return true
	}
	// The text of a custom schedule may say nothing about its ticks.
	return m.plan.Custom != nil && !m.Paused && !m.Next.Equal(nextTick(m.plan.schedule, m.Last))
}

func (m *stateMachine) isRunning() bool   { return m.Run != nil && m.Run.Outcome == "" }
func (m *stateMachine) awaitsRetry() bool { return m.Run != nil && m.Run.Outcome != "" }

// hasPreparedAttempt reports whether this holder has begun an attempt that it has yet to start.
func (m *stateMachine) hasPreparedAttempt() bool {
	return m.isRunning() && slices.ContainsFunc(m.unsaved, func(r attemptReport) bool { return !r.started && r.isAbout(*m.Run) })
}

// advance deals with what is due. It begins one attempt at most.
func (m *stateMachine) advance(now time.Time) {
	m.queueClient.askAgainAt = time.Time{}
	if m.awaitsReport() {
		// A rerun must wait for the report. A tick need not, as the result can be corrected.
		runIsDue := m.takeOverRunPending || isDue(m.Next, now)
		if now.Before(m.reportDue) && (m.plan.Rerun || !runIsDue) {
			return
		}
		m.abandonRuns(now)
	}

	m.runAtTakeOver(now)
	m.retry(now)
	m.rerunEarlier(now)
	rerunWaits := m.queueClient.isWaiting() && (m.awaitsRetry() || m.earlierRerun() != nil)
	attemptGoesFirst := rerunWaits || m.plan.Overlap && m.hasPreparedAttempt()
	if isDue(m.Next, now) && !attemptGoesFirst {
		m.takeTicks(now)
	}
	if m.queueClient.isWaiting() { // the next tick may replace what waits
		m.queueClient.askAgainBy(now, nextTick(m.plan.schedule, now))
	}
}

// retry begins the next attempt of a run that waits for one, or gives the run up.
func (m *stateMachine) retry(now time.Time) {
	if !m.awaitsRetry() {
		return
	}

	neverStarted := m.Run.Attempts == 0
	switch {
	case neverStarted && m.Run.Manual:
		if m.prepareUnlessQueued(now); m.queueClient.isWaiting() && isDue(m.Next, now) { // the tick takes its place
			m.closeRun(m.Run)
		}
	case m.Paused, neverStarted && isDue(m.Next, now):
		m.closeRun(m.Run)
	case m.Run.Outcome == Interrupted:
		m.prepareUnlessQueued(now)
	case isDue(m.Next, now): // the next tick replaces the retries
		m.closeRun(m.Run)
	case isDue(m.RetryAt.time(), now):
		m.prepareUnlessQueued(now)
	}
}

// prepareUnlessQueued begins the next attempt of the run, unless that has to wait in the queue.
func (m *stateMachine) prepareUnlessQueued(now time.Time) {
	if m.takeSlotIfNeeded(now, m.Run.Tick.time()) {
		m.prepareAttempt(now)
	}
}

// endRetries makes the current or last attempt of each open run its final one.
func (m *stateMachine) endRetries() {
	for _, run := range m.openRuns() {
		if run.Outcome != "" {
			m.closeRun(run)
		} else {
			run.Final = true
			m.changed = true
		}
	}
}

// takeTicks begins a run for the latest tick that is due, and records the others.
func (m *stateMachine) takeTicks(now time.Time) {
	first := m.Next
	count, latest := ticksBetween(m.plan.schedule, m.Last, now)
	couldStart := count > 0 && m.canOpenRun() && !m.plan.isTooLate(latest, now)
	if couldStart && m.queueBehindOthers(now, latest, count) {
		return
	}

	m.changed = true
	if count == 0 { // the earlier holder had other zone data
		m.setLast(m.plan, m.Last)
		return
	}

	switch {
	case !m.canOpenRun():
		m.recordNotRun(Skipped, first, count)
	case m.plan.isTooLate(latest, now):
		m.recordNotRun(Missed, first, count)
	default:
		m.recordNotRun(Missed, first, count-1)
		m.prepareRun(now, &entry{Tick: milliOf(latest)})
	}
	m.setLast(m.plan, latest)
}

func (p *plan) isTooLate(tick, now time.Time) bool { return p.MaxLate > 0 && now.Sub(tick) > p.MaxLate }

// dropIfLate records a run as missed if saving its tick has taken too long, and reports that. It
// drops no two in a row for a later tick: on a server that is slower than the schedule, none would run.
func (m *stateMachine) dropIfLate(now time.Time) bool {
	run := m.Run
	if run.Manual || run.Attempts > 1 {
		return false
	}
	superseded := isDue(m.Next, now) && !m.droppedAfterSave
	if !superseded && !m.plan.isTooLate(run.Tick.time(), now) {
		return false
	}

	m.droppedAfterSave = true
	run.Attempts = 0
	m.closeRun(run)
	return true
}

// wakeAt returns when advance has something to do next; zero if never.
func (m *stateMachine) wakeAt(now time.Time) time.Time {
	if m.queueClient.isWaiting() {
		return m.queueClient.askAgainAt
	}

	var runDue time.Time
	switch {
	case m.earlierRerun() != nil, m.takeOverRunPending && !m.Paused && !m.awaitsReport():
		return now
	case m.awaitsReport() && m.plan.Rerun:
		return m.reportDue
	case m.awaitsReport():
		runDue = m.reportDue
	case m.awaitsRetry():
		runDue = m.RetryAt.time()
	default:
		return m.Next
	}

	if m.Next.IsZero() || runDue.Before(m.Next) {
		return runDue
	}
	return m.Next
}

// prepareAttempt begins the next attempt of the run. Until markStarted, this node can give it back.
func (m *stateMachine) prepareAttempt(now time.Time) {
	run := m.Run
	unstarted := attemptReport{end: attemptEnd{outcome: Interrupted, cause: "it has not started yet"}}
	if run.Attempts > 0 {
		unstarted = attemptReport{end: run.end(), nodeBefore: run.Node}
		run.StartBefore = run.Tick + unixMilli(run.Late)
	}

	run.Attempts++
	run.Key = rand.Text()[:keyLen]
	run.Node = safeerr.Line(m.node, maxNodeLen)
	run.Late = int64(milliOf(now) - run.Tick)
	run.setEnd(attemptEnd{})
	m.RetryAt = 0
	m.changed = true
	unstarted.key, unstarted.attempt = run.Key, run.Attempts
	m.unsaved = append(m.unsaved, unstarted)
}

// markStarted notes that the saved attempt is about to start, and can no longer be given back.
func (m *stateMachine) markStarted(now time.Time) {
	m.droppedAfterSave = false
	if now.Sub(m.Run.started()) >= cronline.LateAfter { // the save has taken long, so the saved start is wrong
		m.changed = true
	}
	m.Run.Late = int64(milliOf(now) - m.Run.Tick)
	m.unsaved = slices.DeleteFunc(m.unsaved, func(r attemptReport) bool { return r.isAbout(*m.Run) })
}

// endOwnAttempt records how an attempt that this holder has started has ended.
func (m *stateMachine) endOwnAttempt(now time.Time, run entry, end attemptEnd) {
	r := attemptReport{key: run.Key, attempt: run.Attempts, started: true, end: end}
	m.applyReport(now, r)

	if end.background == BackgroundRunning {
		m.inBackground++
		r.end.background = BackgroundStopped // by the time that another holder needs the report
	}
	m.unsaved = append(m.unsaved, r)
}

func (m *stateMachine) applyUnsaved(now time.Time) {
	for _, r := range m.unsaved {
		m.applyReport(now, r)
	}
}

// endAttempt records how an attempt has ended, and plans another one if the job asks for that.
func (m *stateMachine) endAttempt(now time.Time, run *entry, end attemptEnd) {
	run.setEnd(end)
	m.finishOutput(run)
	if end.outcome == Failed || end.outcome == TimedOut {
		run.Failures++
	}
	m.countFailure(run)
	m.changed = true

	attrs := []any{"tick", m.format(run.Tick.time()), "attempt", run.Attempts, "duration", end.took.Round(time.Millisecond)}
	if end.background != "" {
		attrs = append(attrs, "background", end.background)
	}
	if end.outcome == Succeeded {
		m.log.Info("run succeeded", attrs...)
		m.closeRun(run)
		return
	}

	if m.isReplacedAtTakeOver(run) {
		m.log.Info("run has ended with its holder, and the next holder starts another", attrs...)
		m.dropRun(run)
		return
	}

	attrs = append(attrs, "outcome", end.outcome, "ran_on", run.Node, "error", end.cause)
	pause, again := m.plan.retryPause(run)
	replaced := run != m.Run && end.outcome != Interrupted // a later run has taken the place of its retries
	if !again || replaced || run.Final {
		m.log.Error("run did not succeed", attrs...)
		m.closeRun(run)
		return
	}

	m.log.Warn("run did not succeed; it will be tried again", append(attrs, "pause", pause)...)
	if run == m.Run {
		m.RetryAt = milliOf(now.Add(pause))
	}
}

// retryPause returns how long after an unsuccessful attempt the next one is due, if there is one.
func (p *plan) retryPause(run *entry) (pause time.Duration, again bool) {
	if run.Outcome == Interrupted {
		return 0, p.Rerun && run.Attempts-run.Failures <= maxReruns
	}

	failures := p.failures(run)
	pause = p.RetryDelay
	for n := 1; n < failures && pause < maxRetryDelay; n++ {
		pause = min(2*pause, maxRetryDelay)
	}
	return pause, failures <= p.Retries
}

// failures returns how many attempts of a run have failed, given that the last one has. Without
// reruns that is all of them, which also counts those of release 0.2.
func (p *plan) failures(run *entry) int {
	if p.Rerun {
		return run.Failures
	}
	return run.Attempts
}

// closeRun makes the outcome of the last attempt that of the run. One that was given back is missed.
func (m *stateMachine) closeRun(run *entry) {
	run.Failures, run.Final = 0, false
	if run.Attempts == 0 {
		m.record(run.asMissed())
		m.notRun = append(m.notRun, run.asMissed())
	} else {
		m.record(*run)
		m.noteEnd(*run, false)
	}
	m.dropRun(run)
}

// noteEnd keeps the final result of a run, for the status of the id. A run that an operator has
// stopped has neither failed nor succeeded.
func (m *stateMachine) noteEnd(run entry, corrects bool) {
	if run.byOperator {
		return
	}

	end := hooks.RunEnd{Tick: run.Tick.time(), Time: run.started().Add(run.end().took), Node: run.Node, Corrects: corrects}
	if run.Outcome.IsFailure() {
		end.Error, end.Evidence = run.describeFailure(), run.evidence
	}
	m.ended = append(m.ended, runEnd{RunEnd: end})
}

func (e entry) describeFailure() string {
	switch {
	case e.Error == "":
		return string(e.Outcome)
	case e.Outcome == Failed:
		return e.Error
	}
	return string(e.Outcome) + ": " + e.Error
}

func (m *stateMachine) dropRun(run *entry) {
	m.Earlier = slices.DeleteFunc(m.Earlier, func(open *entry) bool { return open == run })
	if run == m.Run {
		m.Run, m.RetryAt = nil, 0
	}
}

// recordNotRun records a series of ticks that do not run.
func (m *stateMachine) recordNotRun(outcome Outcome, first time.Time, count int64) {
	if count > 0 {
		series := entry{Tick: milliOf(first), Ticks: count, Outcome: outcome}
		if outcome == Missed && milliOf(first) == m.Queued {
			series.Error = "it was queued behind other runs"
		}
		m.record(series)
		m.notRun = append(m.notRun, series)
	}
}

// markSaved logs missed ticks after the save, when they are certain. A holder that was frozen takes
// its successor's ticks for missed, and only its failed save tells it otherwise.
func (m *stateMachine) markSaved() {
	for _, series := range m.notRun {
		attrs := []any{"tick", m.format(series.Tick.time()), "ticks", series.Ticks}
		switch {
		case series.Error != "":
			m.log.Warn("tick missed", append(attrs, "cause", series.Error)...)
		case series.Outcome != Skipped:
			m.log.Warn("tick missed", attrs...)
		case m.plan.Overlap:
			m.log.Warn("tick skipped: too many runs are still going", append(attrs, "limit", maxOverlap)...)
		default:
			m.log.Warn("tick skipped: the last run is still going", append(attrs, "hint", "--overlap (Job.Overlap) would start it")...)
		}
	}
	m.notRun = nil
	m.changed = false
	m.unsaved = slices.DeleteFunc(m.unsaved, func(r attemptReport) bool { return m.openRunOf(r) == nil })
}

// record counts a result and adds it to the last ones. It extends a series of the same outcome,
// so that a run that hangs does not push all others out.
func (m *stateMachine) record(e entry) {
	m.count(string(e.Outcome), max(e.Ticks, 1))
	if e.Manual {
		m.count(countTriggered, 1)
	}

	if e.Ticks > 0 && len(m.Results) > 0 {
		if newest := &m.Results[0]; newest.Ticks > 0 && newest.Outcome == e.Outcome && !newest.isAcknowledged() {
			newest.Ticks += e.Ticks
			newest.Error = e.Error
			return
		}
	}
	m.Results = slices.Insert(m.Results, 0, e)
	m.LastSuccess = m.lastSuccess()
	m.Results = m.Results[:min(len(m.Results), MaxResults)]
}

func (m *stateMachine) count(name string, n int64) {
	if m.Counts == nil {
		m.Counts = map[string]int64{}
	}
	m.Counts[name] += n
	m.changed = true
}

func (m *stateMachine) format(tick time.Time) string {
	return tick.In(m.plan.Zone).Format(time.RFC3339)
}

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

// ledger decides what becomes of each tick, and records that in a state. Apart from logging, it
// does no I/O and reads no clock. The holder saves the state after each change, and only then starts
// an attempt that the ledger has begun.
type ledger struct {
	*state
	plan *plan
	node string
	log  *slog.Logger

	queueClient queueClient

	reportDue          time.Time // until then, the open runs of an earlier holder wait for their reports
	dropped            bool      // a tick was dropped or put back after its save, and no attempt has started since
	takeOverRunPending bool      // the job runs at each take-over, and this holder has not begun that run
	crontabPaused      bool      // the job's crontab is paused as a whole
	knowsCrontab       bool      // crontabPaused has been set
	leaving            bool      // the runs were told to stop because this holder ends
	inBackground       int       // attempts of this holder whose background processes are running
	hasDaemons         bool      // as of the request that is being handled

	// Since the last save.
	unsaved []report // what this node knows of its attempts beyond the saved state
	changed bool
	passed  []entry  // series of ticks that did not run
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
func (l *ledger) takeOver(now time.Time, mayReport bool) {
	l.applyUnsaved(now)
	l.abandonBackground()
	if mayReport && slices.ContainsFunc(l.goingRuns(), func(run *entry) bool { return run.Key != "" }) {
		l.beginWait(now)
	} else {
		l.abandonRuns(now)
	}
	l.adoptSchedule(now)
}

// adoptSchedule replaces the schedule in the state with that of the plan, if they differ.
func (l *ledger) adoptSchedule(now time.Time) {
	if !l.scheduleChanged() {
		return
	}

	l.log.Info("job has a new schedule; not catching up", "old", l.Schedule, "old_zone", l.Zone)
	if isDue(l.Next, now) { // the only tick of the old schedule that is known here
		l.pass(Missed, l.Next, 1)
	}
	if now.After(l.Last) {
		l.Last = now
	}
	l.setSchedule(l.plan)
	l.changed = true
}

func (l *ledger) scheduleChanged() bool {
	if l.Digest != l.plan.digest {
		return true
	}
	// The text of a custom schedule may say nothing about its ticks.
	return l.plan.Custom != nil && !l.Paused && !l.Next.Equal(nextTick(l.plan.schedule, l.Last))
}

func (l *ledger) isRunning() bool   { return l.Run != nil && l.Run.Outcome == "" }
func (l *ledger) awaitsRetry() bool { return l.Run != nil && l.Run.Outcome != "" }

// hasBegun reports whether this holder has begun an attempt that it has yet to start.
func (l *ledger) hasBegun() bool {
	return l.isRunning() && slices.ContainsFunc(l.unsaved, func(r report) bool { return !r.started && r.isAbout(*l.Run) })
}

// advance deals with what is due. It begins one attempt at most.
func (l *ledger) advance(now time.Time) {
	l.queueClient.askAgainAt = time.Time{}
	if l.awaitsReport() {
		// A rerun must wait for the report. A tick need not, as the result can be corrected.
		runIsDue := l.takeOverRunPending || isDue(l.Next, now)
		if now.Before(l.reportDue) && (l.plan.Rerun || !runIsDue) {
			return
		}
		l.abandonRuns(now)
	}

	l.runAtTakeOver(now)
	l.retry(now)
	l.rerunEarlier(now)
	rerunWaits := l.queueClient.isWaiting() && (l.awaitsRetry() || l.earlierRerun() != nil)
	attemptGoesFirst := rerunWaits || l.plan.Overlap && l.hasBegun()
	if isDue(l.Next, now) && !attemptGoesFirst {
		l.takeTicks(now)
	}
	if l.queueClient.isWaiting() { // the next tick may replace what waits
		l.queueClient.askAgainBy(now, nextTick(l.plan.schedule, now))
	}
}

// retry begins the next attempt of a run that waits for one, or gives the run up.
func (l *ledger) retry(now time.Time) {
	if !l.awaitsRetry() {
		return
	}

	givenBack := l.Run.Attempts == 0
	switch {
	case givenBack && l.Run.Manual:
		if l.prepareUnlessQueued(now); l.queueClient.isWaiting() && isDue(l.Next, now) { // the tick takes its place
			l.closeRun(l.Run)
		}
	case l.Paused, givenBack && isDue(l.Next, now):
		l.closeRun(l.Run)
	case l.Run.Outcome == Interrupted:
		l.prepareUnlessQueued(now)
	case isDue(l.Next, now): // the next tick replaces the retries
		l.closeRun(l.Run)
	case isDue(l.RetryAt.time(), now):
		l.prepareUnlessQueued(now)
	}
}

// prepareUnlessQueued begins the next attempt of the run, unless that has to wait in the queue.
func (l *ledger) prepareUnlessQueued(now time.Time) {
	if l.mayBegin(now, l.Run.Tick.time()) {
		l.beginAttempt(now)
	}
}

// endRetries makes the current or last attempt of each open run its final one.
func (l *ledger) endRetries() {
	for _, run := range l.openRuns() {
		if run.Outcome != "" {
			l.closeRun(run)
		} else {
			run.Final = true
			l.changed = true
		}
	}
}

// takeTicks begins a run for the latest tick that is due, and records the others.
func (l *ledger) takeTicks(now time.Time) {
	first := l.Next
	count, latest := ticksBetween(l.plan.schedule, l.Last, now)
	couldStart := count > 0 && l.hasRoom() && !l.plan.isTooLate(latest, now)
	if couldStart && l.queueBehindOthers(now, latest, count) {
		return
	}

	l.changed = true
	if count == 0 { // the earlier holder had other zone data
		l.setLast(l.plan, l.Last)
		return
	}

	switch {
	case !l.hasRoom():
		l.pass(Skipped, first, count)
	case l.plan.isTooLate(latest, now):
		l.pass(Missed, first, count)
	default:
		l.pass(Missed, first, count-1)
		l.beginRun(now, &entry{Tick: milliOf(latest)})
	}
	l.setLast(l.plan, latest)
}

func (p *plan) isTooLate(tick, now time.Time) bool { return p.MaxLate > 0 && now.Sub(tick) > p.MaxLate }

// dropIfLate records a run as missed if saving its tick has taken too long, and reports that. It
// drops no two in a row for a later tick: on a server that is slower than the schedule, none would run.
func (l *ledger) dropIfLate(now time.Time) bool {
	run := l.Run
	if run.Manual || run.Attempts > 1 {
		return false
	}
	superseded := isDue(l.Next, now) && !l.dropped
	if !superseded && !l.plan.isTooLate(run.Tick.time(), now) {
		return false
	}

	l.dropped = true
	run.Attempts = 0
	l.closeRun(run)
	return true
}

// wakeAt returns when advance has something to do next; zero if never.
func (l *ledger) wakeAt(now time.Time) time.Time {
	if l.queueClient.isWaiting() {
		return l.queueClient.askAgainAt
	}

	var runDue time.Time
	switch {
	case l.earlierRerun() != nil, l.takeOverRunPending && !l.Paused && !l.awaitsReport():
		return now
	case l.awaitsReport() && l.plan.Rerun:
		return l.reportDue
	case l.awaitsReport():
		runDue = l.reportDue
	case l.awaitsRetry():
		runDue = l.RetryAt.time()
	default:
		return l.Next
	}

	if l.Next.IsZero() || runDue.Before(l.Next) {
		return runDue
	}
	return l.Next
}

// beginAttempt begins the next attempt of the run. Until markStarted, this node can give it back.
func (l *ledger) beginAttempt(now time.Time) {
	run := l.Run
	unstarted := report{end: attemptEnd{outcome: Interrupted, cause: "it has not started yet"}}
	if run.Attempts > 0 {
		unstarted = report{end: run.end(), nodeBefore: run.Node}
		run.StartBefore = run.Tick + unixMilli(run.Late)
	}

	run.Attempts++
	run.Key = rand.Text()[:keyLen]
	run.Node = safeerr.Line(l.node, maxNodeLen)
	run.Late = int64(milliOf(now) - run.Tick)
	run.setEnd(attemptEnd{})
	l.RetryAt = 0
	l.changed = true
	unstarted.key, unstarted.attempt = run.Key, run.Attempts
	l.unsaved = append(l.unsaved, unstarted)
}

// markStarted notes that the saved attempt is about to start, and can no longer be given back.
func (l *ledger) markStarted(now time.Time) {
	l.dropped = false
	if now.Sub(l.Run.started()) >= cronline.LateAfter { // the save has taken long, so the saved start is wrong
		l.changed = true
	}
	l.Run.Late = int64(milliOf(now) - l.Run.Tick)
	l.unsaved = slices.DeleteFunc(l.unsaved, func(r report) bool { return r.isAbout(*l.Run) })
}

// endOwnAttempt records how an attempt that this holder has started has ended.
func (l *ledger) endOwnAttempt(now time.Time, run entry, end attemptEnd) {
	r := report{key: run.Key, attempt: run.Attempts, started: true, end: end}
	l.applyReport(now, r)

	if end.background == BackgroundRunning {
		l.inBackground++
		r.end.background = BackgroundStopped // by the time that another holder needs the report
	}
	l.unsaved = append(l.unsaved, r)
}

func (l *ledger) applyUnsaved(now time.Time) {
	for _, r := range l.unsaved {
		l.applyReport(now, r)
	}
}

// endAttempt records how an attempt has ended, and plans another one if the job asks for that.
func (l *ledger) endAttempt(now time.Time, run *entry, end attemptEnd) {
	run.setEnd(end)
	l.settleOutput(run)
	if end.outcome == Failed || end.outcome == TimedOut {
		run.Failures++
	}
	l.countFailure(run)
	l.changed = true

	attrs := []any{"tick", l.format(run.Tick.time()), "attempt", run.Attempts, "duration", end.took.Round(time.Millisecond)}
	if end.background != "" {
		attrs = append(attrs, "background", end.background)
	}
	if end.outcome == Succeeded {
		l.log.Info("run succeeded", attrs...)
		l.closeRun(run)
		return
	}

	if l.isReplacedAtTakeOver(run) {
		l.log.Info("run has ended with its holder, and the next holder starts another", attrs...)
		l.dropRun(run)
		return
	}

	attrs = append(attrs, "outcome", end.outcome, "ran_on", run.Node, "error", end.cause)
	pause, again := l.plan.retryPause(run)
	replaced := run != l.Run && end.outcome != Interrupted // a later run has taken the place of its retries
	if !again || replaced || run.Final {
		l.log.Error("run did not succeed", attrs...)
		l.closeRun(run)
		return
	}

	l.log.Warn("run did not succeed; it will be tried again", append(attrs, "pause", pause)...)
	if run == l.Run {
		l.RetryAt = milliOf(now.Add(pause))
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
func (l *ledger) closeRun(run *entry) {
	run.Failures, run.Final = 0, false
	if run.Attempts == 0 {
		l.record(run.asMissed())
		l.passed = append(l.passed, run.asMissed())
	} else {
		l.record(*run)
		l.noteEnd(*run, false)
	}
	l.dropRun(run)
}

// noteEnd keeps the final result of a run, for the status of the id. A run that an operator has
// stopped has neither failed nor succeeded.
func (l *ledger) noteEnd(run entry, corrects bool) {
	if run.byOperator {
		return
	}

	end := hooks.RunEnd{Tick: run.Tick.time(), Time: run.started().Add(run.end().took), Node: run.Node, Corrects: corrects}
	if run.Outcome.IsFailure() {
		end.Error, end.Evidence = run.describeFailure(), run.evidence
	}
	l.ended = append(l.ended, runEnd{RunEnd: end})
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

func (l *ledger) dropRun(run *entry) {
	l.Earlier = slices.DeleteFunc(l.Earlier, func(open *entry) bool { return open == run })
	if run == l.Run {
		l.Run, l.RetryAt = nil, 0
	}
}

// pass records a series of ticks that do not run.
func (l *ledger) pass(outcome Outcome, first time.Time, count int64) {
	if count > 0 {
		series := entry{Tick: milliOf(first), Ticks: count, Outcome: outcome}
		if outcome == Missed && milliOf(first) == l.Queued {
			series.Error = "it was queued behind other runs"
		}
		l.record(series)
		l.passed = append(l.passed, series)
	}
}

// markSaved logs missed ticks after the save, when they are certain. A holder that was frozen takes
// its successor's ticks for missed, and only its failed save tells it otherwise.
func (l *ledger) markSaved() {
	for _, series := range l.passed {
		attrs := []any{"tick", l.format(series.Tick.time()), "ticks", series.Ticks}
		switch {
		case series.Error != "":
			l.log.Warn("tick missed", append(attrs, "cause", series.Error)...)
		case series.Outcome != Skipped:
			l.log.Warn("tick missed", attrs...)
		case l.plan.Overlap:
			l.log.Warn("tick skipped: too many runs are still going", append(attrs, "limit", maxOverlap)...)
		default:
			l.log.Warn("tick skipped: the last run is still going", append(attrs, "hint", "--overlap (Job.Overlap) would start it")...)
		}
	}
	l.passed = nil
	l.changed = false
	l.unsaved = slices.DeleteFunc(l.unsaved, func(r report) bool { return l.openRunOf(r) == nil })
}

// record counts a result and adds it to the last ones. It extends a series of the same outcome,
// so that a run that hangs does not push all others out.
func (l *ledger) record(e entry) {
	l.count(string(e.Outcome), max(e.Ticks, 1))
	if e.Manual {
		l.count(countTriggered, 1)
	}

	if e.Ticks > 0 && len(l.Results) > 0 {
		if newest := &l.Results[0]; newest.Ticks > 0 && newest.Outcome == e.Outcome && !newest.isAcknowledged() {
			newest.Ticks += e.Ticks
			newest.Error = e.Error
			return
		}
	}
	l.Results = slices.Insert(l.Results, 0, e)
	l.LastSuccess = l.lastSuccess()
	l.Results = l.Results[:min(len(l.Results), MaxResults)]
}

func (l *ledger) count(name string, n int64) {
	if l.Counts == nil {
		l.Counts = map[string]int64{}
	}
	l.Counts[name] += n
	l.changed = true
}

func (l *ledger) format(tick time.Time) string { return tick.In(l.plan.Zone).Format(time.RFC3339) }

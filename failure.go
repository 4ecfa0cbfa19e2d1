package highlander

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

// Failure describes the last failure of a child, or the last failed run of a scheduled job. The
// cluster keeps it when the holder changes, and after the child has recovered. Do not modify a
// Failure, because several callers may share it.
type Failure struct {
	Time time.Time `json:"time"`          // when the failure happened
	Node string    `json:"node"`          // Cluster.Node of the node on which it happened
	Tick time.Time `json:"tick,omitzero"` // the planned time of the failed run; zero unless a run of a job failed

	// Error is the text of the error, on one line and shortened if it is long. ExitCode is the
	// result of the error's ExitCode method, which the error of a command has. It is zero if the
	// error has no such method.
	Error    string `json:"error"`
	ExitCode int    `json:"exit_code,omitempty"`

	// Output has the last lines that a command of "highlander serve" or "highlander cron" has printed.
	// A line that begins with "[…" stands for omitted output.
	Output string `json:"output,omitempty"`

	// InRow is the number of consecutive failures, counted across all nodes, and Since is the time
	// of the first of them. Both are zero once the child has recovered (see LongestRun), a run of
	// the job has succeeded, or an operator has reset the job. If a supervisor goes on pausing a
	// child after such a recovery, InRow counts those pauses, including the ones before Since.
	InRow int       `json:"in_row,omitempty"`
	Since time.Time `json:"since,omitzero"`

	// LongestRun is the longest time for which the child was healthy between two of the failures
	// that InRow counts, or before the failure if InRow is 1. The child counts as recovered once it
	// has been healthy for twice LongestRun; that wait is at least ten seconds and at most ten
	// minutes.
	//
	// LongestRun is zero if InRow is zero, or if the failure is a failed run of a job.
	LongestRun time.Duration `json:"longest_run_ns,omitempty"`

	// Stuck reports that the child is still running on Node but cannot do its work, for example
	// because it is unhealthy and does not stop. Error says why.
	Stuck bool `json:"stuck,omitempty"`
}

// The longest texts of a Failure. It has to fit into the record of an id, beside the history.
const (
	maxFailureErrorLen    = 240
	maxFailureOutputLen   = 1000
	maxFailureOutputLines = hooks.MaxOutputLines
)

func newFailure(at time.Time, node, text string, evidence hooks.Evidence) Failure {
	output := safeerr.Tail(safeerr.ForStorage(evidence.Output), maxFailureOutputLines, maxFailureOutputLen-safeerr.MaxLogNoteLen)
	return Failure{
		Time:     at.UTC().Truncate(time.Millisecond),
		Node:     node,
		Error:    safeerr.Line(safeerr.ForStorage(text), maxFailureErrorLen),
		ExitCode: evidence.ExitCode,
		Output:   safeerr.NameLog(output, node),
	}
}

// failureEvent is a [Failure], plus the facts about its error that the stored text does not reliably show.
type failureEvent struct {
	Failure
	isCleanExit bool // the child has returned nil, which counts as a failure when it happens too fast
}

// newFailureEvent describes a failure of the child with err.
func newFailureEvent(at time.Time, node string, err error) failureEvent {
	return failureEvent{newFailure(at, node, fmt.Sprint(err), hooks.EvidenceOf(err)), errors.Is(err, errReturned)}
}

// failureEventOfRun describes a failed run of a job.
func failureEventOfRun(end hooks.RunEnd) failureEvent {
	run := failureEvent{Failure: newFailure(end.Time, end.Node, end.Error, end.Evidence)}
	run.Tick = end.Tick.UTC()
	return run
}

// decodeFailureEvent describes a Failure that the cluster has stored. Only its text is left of the error.
func decodeFailureEvent(stored Failure) failureEvent {
	return failureEvent{stored, strings.HasSuffix(stored.Error, errReturned.Error())}
}

// failureSeries has the failure counts that users see, during one lease. Each holder continues the
// series of the last one, so a crash loop is one series, however often the id moves or its processes
// restart. It does no I/O and reads no clock. It does not decide on restarts: see [restartPolicy].
//
// There are two counts of consecutive failures. last.InRow counts on all nodes, and onNode on this
// node alone. They are [Failure.InRow] and [Condition.Failures].
//
// Invariants:
//
//   - last and displaced are replaced, never modified, and last only if its value changes. So a copy
//     of the pointer may be published, and a new pointer means that there is news.
//   - last.Since is zero if last.InRow is, and otherwise the time of the first failure of the series.
//   - A series has either failures of the child or failed runs of a job, which have a Tick. A failure
//     of the other kind begins a new series. Runs never count in onNode.
//   - Of the supervised children, only the one with most failures in a row counts. Both counts
//     include that number for the current run of the child.
//   - A recovery lowers the counts, and keeps the last failure.
//
// Failures are consecutive until a run has clearly outlasted them: see [hooks.RecoveryTime].
type failureSeries struct {
	last      *failureEvent // nil if the id has never failed
	displaced *failureEvent // the one before the last failed run, in case that run's result is corrected
	onNode    int
	below     map[string]int // the consecutive failures of each supervised child in this run, by path
	healthy   time.Duration  // as last noted, since the start of this run or its last failure
}

// nextLease returns the series with which this node's next lease begins. stored is the failure that
// the cluster has kept. If that is nil, the cluster may have lost it, and this node's copy is used.
func (s *failureSeries) nextLease(stored *Failure) failureSeries {
	next := failureSeries{last: s.last, onNode: s.onNode}
	if stored != nil {
		next.last = new(decodeFailureEvent(*stored))
	}
	return next
}

// failure returns the last failure, or nil. The caller must not modify it.
func (s *failureSeries) failure() *Failure {
	if s.last == nil {
		return nil
	}
	return &s.last.Failure
}

// inRow returns the consecutive failures of the child on all nodes. A job's runs do not count.
func (s *failureSeries) inRow() int {
	if last := valueOf(s.last); last.Tick.IsZero() {
		return last.InRow
	}
	return 0
}

// isFailing reports whether either count has failures of the child.
func (s *failureSeries) isFailing() bool { return s.onNode > 0 || s.inRow() > 0 }

// isCrashLoop reports whether the child is in a crash loop.
func (s *failureSeries) isCrashLoop() bool { return s.inRow() >= hooks.CrashLoopFailures }

// recoveryTime returns how long the child has to be healthy for the series to end.
func (s *failureSeries) recoveryTime() time.Duration {
	longest := valueOf(s.last).LongestRun
	if longest == 0 && s.inRow() > 0 { // stored by release 0.3, whose series ended after this time
		return time.Minute
	}
	return hooks.RecoveryTime(longest)
}

// noteStart begins a run of the child. The failures of supervised children so far stay in the counts.
func (s *failureSeries) noteStart() { s.below, s.healthy = nil, 0 }

// noteHealthy takes in for how long the child has been healthy, and ends the series if that is long
// enough. The next failure takes the length of its run from the last call.
func (s *failureSeries) noteHealthy(d time.Duration) {
	s.healthy = d
	if d >= s.recoveryTime() {
		s.noteRecovery()
	}
}

// noteFailure counts a run of the child that has failed.
func (s *failureSeries) noteFailure(e failureEvent) {
	s.onNode++
	s.count(e)
}

// noteUnhealthy shows at once that the child is unhealthy, since it may never stop. The failure
// counts on this node only with noteUnhealthyStopped.
func (s *failureSeries) noteUnhealthy(e failureEvent) { s.count(e) }

// noteUnhealthyStopped completes noteUnhealthy, when the child has stopped while the lease lasts.
func (s *failureSeries) noteUnhealthyStopped() { s.onNode++ }

// noteUncounted shows a failure that is no part of a crash loop, and leaves the counts as they are.
func (s *failureSeries) noteUncounted(e failureEvent) {
	e.LongestRun = valueOf(s.last).LongestRun
	s.record(e, s.inRow())
}

// noteFailureBelow counts a failure of the supervised child at path, which was healthy for lasted.
func (s *failureSeries) noteFailureBelow(e failureEvent, path string, lasted time.Duration) {
	// Failures of its siblings may have kept the whole tree from recovering.
	if lasted >= s.recoveryTime() {
		s.takeBack(func(p string) bool { return p == path })
	}

	if s.below == nil {
		s.below = map[string]int{}
	}
	isWorst := s.below[path] == s.mostBelow()
	s.below[path]++
	if isWorst {
		s.healthy = max(s.healthy, lasted)
		s.noteFailure(e)
	} else {
		s.noteUncounted(e)
	}
	s.healthy = 0
}

// notePausesBelow counts at least one failure for each pause that the child at path has had in a row.
// Call it after noteFailureBelow. A run can end the series and still be too short to reset the pauses,
// and the child would then stand still for long without being in a crash loop.
func (s *failureSeries) notePausesBelow(path string, pauses int) {
	before := s.mostBelow()
	s.below[path] = max(s.below[path], pauses)
	added := s.mostBelow() - before

	s.onNode += added
	s.record(*s.last, s.inRow()+added)
}

// noteCleanExitBelow is noteCleanExit for the supervised child at path.
func (s *failureSeries) noteCleanExitBelow(path string) {
	if !valueOf(s.last).isCleanExit {
		s.takeBack(func(p string) bool { return p == path })
	}
}

// noteRetired takes back the failures of the child at root and its descendants. They never run again,
// so they are no crash loop.
func (s *failureSeries) noteRetired(root string) {
	s.takeBack(func(path string) bool { return isWithin(path, root) })
}

// takeBack removes the failures of some supervised children from the counts.
func (s *failureSeries) takeBack(matches func(path string) bool) {
	before := s.mostBelow()
	maps.DeleteFunc(s.below, func(path string, _ int) bool { return matches(path) })
	removed := before - s.mostBelow()

	s.onNode -= removed
	s.lowerTo(s.inRow() - removed)
}

// noteCleanExit ends the series, unless its last failure was a clean exit too. Otherwise a child
// that exits too fast would end its series with the first exit on each node.
func (s *failureSeries) noteCleanExit() {
	s.onNode = 0
	if !valueOf(s.last).isCleanExit {
		s.lowerTo(0)
	}
}

// noteRecovery ends the series, because the child has outlasted it or has finished.
func (s *failureSeries) noteRecovery() {
	s.onNode, s.below = 0, nil
	s.lowerTo(0)
}

// noteStuck shows why the child, which still runs, cannot do its work. It does not count as a
// failure, and its time is that of the first call.
func (s *failureSeries) noteStuck(f Failure) {
	if last := valueOf(s.last); last.Stuck {
		f.Time = last.Time
	}
	f.Stuck = true
	s.noteUncounted(failureEvent{Failure: f})
}

// noteUnstuck undoes [Failure.Stuck].
func (s *failureSeries) noteUnstuck() {
	last := valueOf(s.last)
	last.Stuck = false
	s.replace(last)
}

// noteRunEnd takes in the result of a run of a job.
func (s *failureSeries) noteRunEnd(end hooks.RunEnd) {
	last, failed := valueOf(s.last), end.Error != ""
	run := failureEventOfRun(end)

	switch {
	case end.Acknowledges && last.Tick.IsZero(): // the failures are not those of runs
	case end.Acknowledges:
		s.record(last, 0)
	case end.Corrects && !last.Tick.Equal(end.Tick): // a later failure has replaced the wrong result
	case end.Corrects && failed:
		s.record(run, last.InRow)
	case end.Corrects:
		s.record(valueOf(s.displaced), 0)
	case failed && last.Tick.IsZero():
		s.displaced = s.last
		s.record(run, 1)
	case failed:
		s.displaced = s.last
		s.record(run, last.InRow+1)
	case last.Tick.After(end.Tick) && last.Tick.Before(end.Time): // a later tick has failed during this run
	default:
		s.record(last, 0)
	}
}

// inherit replaces the series by one that the job had under another id.
func (s *failureSeries) inherit(runs hooks.FailedRuns) {
	last := failureEventOfRun(runs.Last)
	last.InRow, last.Since = runs.InRow, runs.Since
	s.replace(last)
}

func (s *failureSeries) mostBelow() (most int) {
	for _, inRow := range s.below {
		most = max(most, inRow)
	}
	return most
}

// count adds a failure of the child to the series.
func (s *failureSeries) count(e failureEvent) {
	e.LongestRun = max(s.healthy.Truncate(time.Millisecond), time.Millisecond) // never zero: see recoveryTime

	// The run before the first failure may have been sound for weeks. It only stands in until there
	// is a run between two failures.
	if s.inRow() > 1 {
		e.LongestRun = max(e.LongestRun, s.last.LongestRun)
	}
	s.record(e, s.inRow()+1)
}

// lowerTo records that the child has recovered from all but inRow of its failures.
func (s *failureSeries) lowerTo(inRow int) {
	if inRow < s.inRow() {
		s.record(valueOf(s.last), inRow)
	}
}

// record makes e the last failure, and number inRow of the series. Nothing else computes InRow or Since.
func (s *failureSeries) record(e failureEvent, inRow int) {
	last := valueOf(s.last)
	sameKind := last.Tick.IsZero() == e.Tick.IsZero()

	e.InRow = inRow
	switch {
	case inRow == 0:
		e.Since, e.LongestRun = time.Time{}, 0
	case last.InRow > 0 && sameKind:
		e.Since = last.Since
	default:
		e.Since = e.Time
	}
	s.replace(e)
}

func (s *failureSeries) replace(e failureEvent) {
	if e != valueOf(s.last) {
		s.last = &e
	}
}

// valueOf returns *e, or the zero value if e is nil.
func valueOf(e *failureEvent) failureEvent {
	if e == nil {
		return failureEvent{}
	}
	return *e
}

package alarm

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

// maxAlertsPerKind limits the open alerts for one kind of problem. Further ids are added to the newest of those
// alerts: the watcher does not run --on-failure for them, and they share that alert's call of --on-recovery.
// The limit prevents a flood of messages when one cause, such as a hanging database, makes the jobs of a
// crontab fail one after another.
const maxAlertsPerKind = 3

// clusterKey takes the place of an id's key in an alert about a cluster that does not answer. It is the hash of
// the empty string, which is not a valid id.
var clusterKey = cronline.KeyOf("", nil)

// role determines which problems a node reports. In every role, a node still sends the recoveries for alerts
// that it opened and could not save, because no other node knows of them.
type role int

const (
	starting  role = iota // has not reached the cluster yet; reports only that the cluster does not answer
	standby               // another node holds the reporter lease; this node reports no new problems
	unclaimed             // nobody holds the reporter lease; reports lasting errors, see outlivesLastHolder
	reporter              // holds the reporter lease, or was its last holder; reports all problems
)

// tracker decides which messages to send, based on successive cluster reports (the results of Inspect), and
// remembers what has been sent. It does no I/O and reads no clock.
//
// Invariant: an id is in at most two alerts: one about a failure (see isFailure), and one about any other
// error. If the id is in both, the alert about the failure is the newer one.
type tracker struct {
	program       Program
	alerts        []*alert        // open errors, for --on-failure and --on-recovery; oldest first
	notifications []*notification // open errors, for --notify; oldest first
	warnings      warnings
	self          string // the name of this node
	role          role
	lastReporter  string // the latest known holder of the reporter lease

	// hasLease is true while this node holds the reporter lease. The field role differs: it keeps the value
	// reporter after that lease is lost.
	hasLease bool

	// isFirstWatcher is true if the loaded checkpoint was empty, which means that no replica has watched the
	// program before. It is reset after the first cluster report.
	isFirstWatcher bool

	failingSince map[key]time.Time    // when an id's error was first seen, for ids not yet reported
	passingSince map[key]time.Time    // when an id's error was first absent, for ids already reported
	failedRunAt  map[string]time.Time // the time of each id's failed run in the previous cluster report, or zero
	recoveredAt  map[key]time.Time    // when --notify was told of an id's recovery; kept for relapseTime

	lastSent map[string]Message // by id, the last failure that this node passed directly to --on-failure

	// These fields are derived from the latest cluster report. They are zero while the cluster does not answer.
	assessment  problems.Assessment
	statusByKey map[key]highlander.IDStatus
	members     []highlander.Member
	cutOffCause string
}

// idProblem is the problem of one id, with the details that a message needs.
type idProblem struct {
	key     key
	id      string
	node    string    // the id's holder, or else its last holder
	since   time.Time // problem.Since, or else when this node first saw the problem
	problem problems.Problem
	failure *highlander.Failure // nil unless the problem is a failure of the child or of a run
}

func newTracker(p Program, self string) *tracker {
	return &tracker{
		program: p, self: self, lastSent: map[string]Message{},
		passingSince: map[key]time.Time{}, failingSince: map[key]time.Time{}, recoveredAt: map[key]time.Time{},
	}
}

// isIdle reports whether the watcher can skip inspecting the cluster, because another node sends the messages
// and this node has none left to finish.
func (t *tracker) isIdle() bool {
	return t.role == standby && len(t.alerts) == 0 && len(t.notifications) == 0
}

// resign makes this node a standby, because another node takes over the sending of messages. That node
// continues the saved alerts, and this node keeps only the unsaved ones.
func (t *tracker) resign() {
	t.role, t.failedRunAt = standby, nil
	clear(t.failingSince)
	clear(t.passingSince)
	t.warnings.resetTimers()
	t.dropStored()
	for _, a := range t.alerts {
		a.isLeftOver = true
	}
}

// observeLease updates this node's role, given the holder of the reporter lease. holder is empty if no node
// holds the lease.
func (t *tracker) observeLease(holder string) {
	t.lastReporter = cmp.Or(holder, t.lastReporter)
	switch {
	case holder == "" && t.role != reporter:
		t.role = unclaimed
	case holder != "" && holder != t.self && t.role != standby:
		t.resign()
	}
}

// observeError records that the cluster could not be inspected. It returns a message once that has lasted for
// ReportAfter, if this node is responsible for reporting the outage.
func (t *tracker) observeError(now time.Time, err error) []Message {
	t.assessment, t.statusByKey, t.members, t.cutOffCause = problems.Assessment{}, nil, nil, ""
	clear(t.passingSince)
	reportsOutage := t.role == reporter || (t.role == starting && !t.program.GivesUp)
	if !reportsOutage || t.program.isCluster() || t.hasAlert(clusterKey) {
		clear(t.failingSince)
		return nil
	}

	since := cmp.Or(t.failingSince[clusterKey], now)
	t.failingSince[clusterKey] = since
	if now.Sub(since) < ReportAfter {
		return nil
	}

	// Forget since when each id has had its error, so that after the outage the error must again last for
	// ReportAfter before it is reported.
	clear(t.failingSince)
	id := t.program.IDs[0]
	return t.report([]idProblem{{key: clusterKey, id: id, since: since, problem: noAnswer(id, since, err)}})
}

// observeSent records a failure that this node has passed directly to --on-failure. The tracker cannot rely on
// finding the failure in a cluster report, because a worker may use the same database as the cluster. An outage
// of that database then makes the worker fail, and also keeps the failure from being stored.
func (t *tracker) observeSent(m Message) {
	t.lastSent[m.ID] = m
	k := cronline.KeyOf(m.ID, nil)
	if t.role == reporter && !t.isCovered(k, m.Failure, nil) {
		t.add(m, k)
	}
}

// observe processes a cluster report, and returns the messages for --on-failure and --on-recovery.
func (t *tracker) observe(now time.Time, report highlander.Report) []Message {
	report.IDs = t.ownIDs(report)
	t.assessment, t.statusByKey = problems.Assess(report, now), make(map[key]highlander.IDStatus, len(report.IDs))
	t.members, t.cutOffCause = report.Members, cutOffCause(report)
	for _, id := range t.assessment.IDs {
		// The old and the new id of an edited crontab line have the same key. Prefer the id that has an error.
		if k := keyOf(id); !t.hasError(k) {
			t.statusByKey[k] = id
		}
	}

	var messages []Message
	switch {
	case t.role == reporter:
		messages = slices.Concat(t.alertOnFailures(now, report.IDs), t.reportDeaths(t.assessment), t.reportLastingErrors(now, t.assessment))
		t.isFirstWatcher = false
	case t.role == unclaimed && t.outlivesLastHolder(report):
		messages = t.reportLastingErrors(now, t.assessment)
	default:
		clear(t.failingSince)
	}
	return append(messages, t.reportRecoveries(now, t.assessment, isHeard(t.self, report))...)
}

// ownIDs returns the ids of a cluster report that belong to the program.
func (t *tracker) ownIDs(report highlander.Report) []highlander.IDStatus {
	owns := t.program.owns
	if t.program.isGo() {
		owns = t.program.goProgram.ownerTest(report, t.self, t.alerts)
	}
	return slices.DeleteFunc(slices.Clone(report.IDs), func(id highlander.IDStatus) bool { return !owns(id) })
}

// outlivesLastHolder reports whether this node is a responsive member of the cluster, and no other responsive
// member holds Program.IDs[0] or was the last to hold it. Such a member normally has the role of reporter, and
// reports the errors itself. The result is false if the server refuses writes, because all members then appear
// silent. In a Go program, whose ids have different holders, the last holder of the reporter lease counts instead.
func (t *tracker) outlivesLastHolder(report highlander.Report) bool {
	if t.program.isGo() {
		return isHeard(t.self, report) && (t.lastReporter == t.self || !isHeard(t.lastReporter, report))
	}
	return isHeard(t.self, report) && !slices.ContainsFunc(report.IDs, func(id highlander.IDStatus) bool {
		last := lastNode(id)
		return id.ID == t.program.IDs[0] && last != t.self && isHeard(last, report)
	})
}

func isHeard(node string, report highlander.Report) bool {
	return slices.ContainsFunc(report.Members, func(m highlander.Member) bool { return m.Node == node && m.SilentSince.IsZero() })
}

// alertOnFailures opens alerts for the failures in a cluster report, so that they get a recovery later. It
// normally returns no messages, because the node on which a failure happened has already run --on-failure. The
// exception is the first cluster report of the program's first watcher: a failure that is already ReportAfter
// old then gets a message, because it presumably began before --on-failure was configured.
func (t *tracker) alertOnFailures(now time.Time, ids []highlander.IDStatus) (messages []Message) {
	before := t.failedRunAt
	t.failedRunAt = make(map[string]time.Time, len(ids))
	for _, id := range ids {
		k, f := keyOf(id), id.Failure
		t.failedRunAt[id.ID] = timeOfFailedRun(f)

		// A failed run is new if it is more recent than the id's failed run in the previous cluster report.
		// Compare the times, because the job's next run may already have succeeded. If the previous report did
		// not have the id, or this node has just become the reporter, a run is new if it failed within the last
		// recoverAfter. That opens no second alert: if the previous reporter saw so recent a failure, its alert
		// was still open, and this node has loaded that alert from the checkpoint.
		last, known := before[id.ID]
		if !known {
			last = now.Add(-recoverAfter)
		}
		kind := t.program.reportedFailure(id)
		if timeOfFailedRun(f).After(last) {
			kind = problems.RunFailed
			delete(t.passingSince, k)
		}
		if kind == "" || t.isCovered(k, *f, id.Checkpoint) {
			continue
		}
		m := ofFailure(id.ID, cronline.OriginOf(id.Checkpoint).Source, *f, kind == problems.Failed)
		m.Failure.Since = cmp.Or(f.Since, f.Time)
		if isNew := t.add(m, k); isNew && t.isFirstWatcher && now.Sub(m.Failure.Since) >= ReportAfter {
			messages = append(messages, m)
		}
	}

	maps.DeleteFunc(t.lastSent, func(id string, m Message) bool { // forget the jobs that have been removed
		_, isListed := t.failedRunAt[id]
		return m.Kind == problems.RunFailed && !isListed
	})
	return messages
}

// timeOfFailedRun returns the time of f if f is a failed run, and otherwise zero. The time of another failure,
// such as a failed eligibility check that release 0.7 has stored, does not show which runs are new: the job's next
// holder can record an interrupted run afterwards, with an earlier time.
func timeOfFailedRun(f *highlander.Failure) time.Time {
	if f == nil || f.Tick.IsZero() {
		return time.Time{}
	}
	return f.Time
}

// alertOnSentRuns opens alerts for the failed runs that this node has passed directly to --on-failure, given by
// id. alertOnFailures can miss such a run: if the run was recorded as interrupted, its real result may arrive
// before the next cluster report, and remove the failure from the cluster. The keys of the ids are taken from
// the latest cluster report.
func (t *tracker) alertOnSentRuns(runs map[string]Message) {
	if t.role != reporter {
		return
	}
	maps.Copy(t.lastSent, runs)
	for _, id := range t.assessment.IDs {
		if m, isSent := runs[id.ID]; isSent && !t.isCovered(keyOf(id), m.Failure, id.Checkpoint) {
			t.add(m, keyOf(id))
		}
	}
}

// reportDeaths returns a message for each id whose holders keep dying. No singleton can report that crash loop,
// because it dies with its process. The message does not wait for [ReportAfter], because this node may be the
// next to die.
func (t *tracker) reportDeaths(assessment problems.Assessment) (messages []Message) {
	for _, id := range assessment.IDs {
		p, _ := assessment.ProblemOf(id.ID)
		if p.Kind != problems.CrashLoop || problems.DeathsInRow(id) < hooks.CrashLoopFailures {
			continue
		}
		if m := ofDeaths(id); !t.isCovered(keyOf(id), m.Failure, nil) && t.add(m, keyOf(id)) {
			messages = append(messages, m)
		}
	}
	return messages
}

// reportLastingErrors returns one message for each kind of error that some id has had for ReportAfter. The
// message covers all unreported ids with that kind of error. Failed runs are always skipped: either the node of
// the run has already run --on-failure, or an operator stopped the run, which needs no message.
func (t *tracker) reportLastingErrors(now time.Time, assessment problems.Assessment) (messages []Message) {
	var due []problems.Kind
	byKind := map[problems.Kind][]idProblem{}
	before := t.failingSince
	t.failingSince = map[key]time.Time{}
	for _, id := range assessment.IDs {
		k := keyOf(id)
		p, _ := assessment.ProblemOf(id.ID)
		if p.Severity != problems.Error || p.Kind == problems.RunFailed || t.hasAlert(k) {
			continue
		}

		since := cmp.Or(before[k], now)
		t.failingSince[k] = since
		byKind[p.Kind] = append(byKind[p.Kind], idProblem{key: k, id: id.ID, node: lastNode(id), since: cmp.Or(p.Since, since), problem: p})
		// The holder of the reporter lease reports frequent interruptions without waiting for ReportAfter. The
		// next interruption may cut this node off, which would reset failingSince, so that wait might never
		// end.
		hasLasted := now.Sub(since) >= ReportAfter || p.Kind == problems.InterruptedOften && t.hasLease && !awaitsStandbys(id, now)
		if hasLasted && !slices.Contains(due, p.Kind) {
			due = append(due, p.Kind)
		}
	}

	for _, kind := range due {
		messages = append(messages, t.report(byKind[kind])...)
	}
	return messages
}

// awaitsStandbys reports whether the id's lease began so recently that its standbys may still be reconnecting
// after the same outage. A message about interruptions is delayed until they have had time to reconnect,
// because only their hints can show that the outage affected all nodes, and not just the holder.
func awaitsStandbys(id highlander.IDStatus, now time.Time) bool {
	return now.Sub(id.Holder.Since).Abs() < problems.ReconnectTime
}

// report records ids with the same kind of problem as reported, by adding them to an alert. It returns their
// message for --on-failure if that alert is new, and nil otherwise.
func (t *tracker) report(ids []idProblem) []Message {
	var keys []key
	for _, s := range ids {
		keys = append(keys, s.key)
	}
	if m := ofProblems(ids); t.add(m, keys...) {
		return []Message{m}
	}
	return nil
}

// add opens an alert for m and the given ids, and returns true. If maxAlertsPerKind alerts of that kind are
// open, it adds the ids to the newest of them instead, and returns false.
func (t *tracker) add(m Message, keys ...key) (isNew bool) {
	alike := slices.DeleteFunc(slices.Clone(t.alerts), func(a *alert) bool { return a.Kind != m.Kind })
	if isNew = len(alike) < maxAlertsPerKind; isNew {
		a := &alert{ID: m.ID, Kind: m.Kind, Since: m.Failure.Since.Unix(), message: m}
		alike, t.alerts = append(alike, a), append(t.alerts, a)
	}

	latest := alike[len(alike)-1]
	latest.Keys = append(latest.Keys, keys...)
	latest.Count += len(keys)
	for _, k := range keys {
		delete(t.passingSince, k)
	}
	return isNew
}

// reportRecoveries closes each alert whose ids have all recovered or been removed from the cluster, and returns
// the recovery messages.
//
// An id that is missing from the cluster report has not always been removed. If it was never held, it is listed
// only through the sessions of the nodes that want it, and sessions disappear while the server refuses writes.
// So a missing id counts as removed only if isSelfHeard is true: the report lists this node as responsive,
// which shows that the server stores sessions.
func (t *tracker) reportRecoveries(now time.Time, assessment problems.Assessment, isSelfHeard bool) []Message {
	isFailing := map[key]bool{}
	for _, id := range assessment.IDs {
		if p, _ := assessment.ProblemOf(id.ID); p.Severity == problems.Error || t.program.reportedFailure(id) != "" {
			isFailing[keyOf(id)] = true
		}
	}

	before := t.passingSince
	t.passingSince = map[key]time.Time{}
	return t.closeAlerts(func(a *alert, k key) bool {
		// Keep the alert open if the interruptions have only become less frequent. Otherwise each lull would
		// cause a recovery, and then another message.
		hasSlowedDown := a.Kind == problems.InterruptedOften && t.problemOf(k).Kind == problems.Interrupted
		isUnknown := k != clusterKey && t.statusByKey[k].ID == "" && !isSelfHeard
		if isFailing[k] || hasSlowedDown || isUnknown {
			return false
		}
		since := cmp.Or(before[k], now)
		t.passingSince[k] = since
		// An id whose child has finished does not wait for recoverAfter, because its process is about to exit.
		return now.Sub(since) >= recoverAfter || t.statusByKey[k].State == highlander.IDFinished
	})
}

// reportLastRecoveries is called when the process exits. It closes the unsaved alerts about an outage or a missing
// holder that the latest cluster report did not show, without waiting for recoverAfter, because no other node
// knows of them. Alerts about failures stay open, because that report may be older than the failure's record.
func (t *tracker) reportLastRecoveries() []Message {
	return t.closeAlerts(func(a *alert, k key) bool {
		isOfOutage := a.Kind == NoAnswer || a.Kind == problems.NoHolder
		return isOfOutage && !a.isStored && !t.passingSince[k].IsZero()
	})
}

// closeAlerts removes the recovered ids from all alerts. It closes each alert that has no id left, and returns
// the recovery messages.
func (t *tracker) closeAlerts(hasRecovered func(*alert, key) bool) (messages []Message) {
	t.alerts = slices.DeleteFunc(t.alerts, func(a *alert) bool {
		subject := a.subject()
		if a.Keys = slices.DeleteFunc(a.Keys, func(k key) bool { return hasRecovered(a, k) }); len(a.Keys) > 0 {
			return false
		}
		messages = append(messages, ofRecovery(a, t.statusByKey[subject], t.assessment.IDs))
		return true
	})
	return messages
}

func (t *tracker) hasAlert(k key) bool {
	return slices.ContainsFunc(t.alerts, func(a *alert) bool { return slices.Contains(a.Keys, k) })
}

// isCovered reports whether an open alert of the id k already accounts for the failure f: see alert.covers.
func (t *tracker) isCovered(k key, f highlander.Failure, checkpoint []byte) bool {
	return slices.ContainsFunc(t.alerts, func(a *alert) bool { return slices.Contains(a.Keys, k) && a.covers(f, checkpoint) })
}

// hasAnswer reports whether the latest attempt to inspect the cluster succeeded.
func (t *tracker) hasAnswer() bool { return t.statusByKey != nil }

// problemOf returns the problem of an id in the latest cluster report, or the zero value.
func (t *tracker) problemOf(k key) problems.Problem {
	p, _ := t.assessment.ProblemOf(t.statusByKey[k].ID)
	return p
}

// hasError reports whether an id has a problem of severity Error in the latest cluster report. For clusterKey,
// it reports whether the cluster failed to answer.
func (t *tracker) hasError(k key) bool {
	if k == clusterKey {
		return !t.hasAnswer()
	}
	return t.problemOf(k).Severity == problems.Error
}

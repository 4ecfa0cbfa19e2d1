package alarm

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

// maxAlertsPerKind is how many alerts of one kind may be open. Further ids join the latest without
// a message. One cause, such as a database that hangs, reaches the jobs of a crontab tick by tick.
const maxAlertsPerKind = 3

// clusterKey stands for the cluster in an alert. No id is empty.
var clusterKey = cronline.KeyOf("", nil)

// role says which alerts a node opens. In any role, it closes the ones that it could not store for
// its successor.
type role int

const (
	starting  role = iota // it has not reached the cluster yet, and reports that
	standby               // another node has the hidden lease
	unclaimed             // no node has the lease: it reports the problems, unless their last holder can
	reporter              // it has the lease, or was the last node to have it
)

// tracker decides which messages the reports of a cluster call for. It does no I/O and reads no clock.
//
// Invariant: an id is in at most one open alert.
type tracker struct {
	program       Program
	alerts        []*alert        // the oldest first
	notifications []*notification // of --notify, the oldest first
	warnings      warnings
	self          string // this node
	role          role

	// hasLease says that this node has the hidden lease now. It stays in charge after a loss.
	hasLease bool

	// isFirstWatcher says that no replica has watched the program before. It lasts for one report.
	isFirstWatcher bool

	failingSince  map[key]time.Time    // of the ids that have a problem, and are not reported yet
	passingSince  map[key]time.Time    // of the reported ids that have no problem any more
	lastFailureAt map[string]time.Time // the time of each id's last failure, as of the last report
	recoveredAt   map[key]time.Time    // when --notify was told of an id's recovery, for relapseTime

	lastSent Message // by this node's singleton

	// The latest report. All are zero while the cluster does not answer.
	assessment  problems.Assessment
	statusByKey map[key]highlander.IDStatus
	hosts       []string // of the members
	cutOffCause string
}

// idProblem is an id whose work is not being done.
type idProblem struct {
	key     key
	id      string
	node    string    // its holder, or the last one
	since   time.Time // as the problem says, or else as observed
	problem problems.Problem
	failure *highlander.Failure // if that is the problem
}

func newTracker(p Program, self string) *tracker {
	return &tracker{
		program: p, self: self,
		passingSince: map[key]time.Time{}, failingSince: map[key]time.Time{}, recoveredAt: map[key]time.Time{},
	}
}

// isIdle reports whether the tracker needs no reports.
func (t *tracker) isIdle() bool {
	return t.role == standby && len(t.alerts) == 0 && len(t.notifications) == 0
}

// resign leaves the program, with the stored alerts, to another node.
func (t *tracker) resign() {
	t.role, t.lastFailureAt = standby, nil
	clear(t.failingSince)
	clear(t.passingSince)
	t.warnings.resetTimers()
	t.dropStored()
	for _, a := range t.alerts {
		a.isLeftOver = true
	}
}

// observeLease takes in who has the hidden lease. holder is empty if no node has it.
func (t *tracker) observeLease(holder string) {
	switch {
	case holder == "" && t.role != reporter:
		t.role = unclaimed
	case holder != "" && holder != t.self && t.role != standby:
		t.resign()
	}
}

// observeError takes in that the cluster has not answered.
func (t *tracker) observeError(now time.Time, err error) []Message {
	t.assessment, t.statusByKey, t.hosts, t.cutOffCause = problems.Assessment{}, nil, nil, ""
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

	// The ids get their full time again when the cluster is back.
	clear(t.failingSince)
	id := t.program.IDs[0]
	return t.report([]idProblem{{key: clusterKey, id: id, since: since, problem: noAnswer(id, since, err)}})
}

// observeSent takes in a message of this node's singleton. The cluster may never learn of the failure:
// a worker that uses the cluster's database fails exactly while no failure can be stored.
func (t *tracker) observeSent(m Message) {
	t.lastSent = m
	k := cronline.KeyOf(m.ID, nil)
	if t.role == reporter && !t.hasAlert(k) {
		t.add(m, k)
	}
}

// observe takes in a report of the whole cluster.
func (t *tracker) observe(now time.Time, report highlander.Report) []Message {
	report.IDs = slices.DeleteFunc(slices.Clone(report.IDs), func(id highlander.IDStatus) bool { return !t.program.owns(id) })
	t.assessment, t.statusByKey = problems.Assess(report, now), make(map[key]highlander.IDStatus, len(report.IDs))
	t.hosts, t.cutOffCause = hostsOf(report.Members), cutOffCause(report)
	for _, id := range t.assessment.IDs {
		if k := keyOf(id); !t.hasError(k) { // the old and the new id of a line may both be listed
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
	return append(messages, t.reportRecoveries(now, t.assessment)...)
}

// outlivesLastHolder reports whether the cluster hears from this node, but not from the last holder of
// the program. A server that refuses writes hears from no node.
func (t *tracker) outlivesLastHolder(report highlander.Report) bool {
	isHeard := func(node string) bool {
		return slices.ContainsFunc(report.Members, func(m highlander.Member) bool { return m.Node == node && m.SilentSince.IsZero() })
	}
	return isHeard(t.self) && !slices.ContainsFunc(report.IDs, func(id highlander.IDStatus) bool {
		last := lastNode(id)
		return id.ID == t.program.IDs[0] && last != t.self && isHeard(last)
	})
}

// alertOnFailures opens alerts for the failures that singletons have reported, on whichever node.
// It returns messages only for failures that began before the program had --on-failure.
func (t *tracker) alertOnFailures(now time.Time, ids []highlander.IDStatus) (messages []Message) {
	before := t.lastFailureAt
	t.lastFailureAt = make(map[string]time.Time, len(ids))
	for _, id := range ids {
		k, f := keyOf(id), id.Failure
		if f == nil {
			t.lastFailureAt[id.ID] = time.Time{}
			continue
		}
		t.lastFailureAt[id.ID] = f.Time

		// A run may have failed, and the next one succeeded, between two reports. The earlier one may
		// be that of another node, which would still have an open alert for so recent a failure.
		last, known := before[id.ID]
		if !known {
			last = now.Add(-recoverAfter)
		}
		kind := t.program.reportedFailure(id)
		if f.Time.After(last) && !f.Tick.IsZero() {
			kind = problems.RunFailed
			delete(t.passingSince, k)
		}
		if kind == "" || t.hasAlert(k) {
			continue
		}
		m := ofFailure(id.ID, cronline.OriginOf(id.Checkpoint).Source, *f, kind == problems.Failed)
		m.Failure.Since = cmp.Or(f.Since, f.Time)
		if isNew := t.add(m, k); isNew && t.isFirstWatcher && now.Sub(m.Failure.Since) >= ReportAfter {
			messages = append(messages, m)
		}
	}
	return messages
}

// reportDeaths reports a crash loop of dying nodes at once. No singleton sees it, and this node may
// not live for [ReportAfter].
func (t *tracker) reportDeaths(assessment problems.Assessment) (messages []Message) {
	for _, id := range assessment.IDs {
		p, _ := assessment.ProblemOf(id.ID)
		if p.Kind != problems.CrashLoop || problems.DeathsInRow(id) < hooks.CrashLoopFailures || t.hasAlert(keyOf(id)) {
			continue
		}
		if m := ofDeaths(id); t.add(m, keyOf(id)) {
			messages = append(messages, m)
		}
	}
	return messages
}

// reportLastingErrors reports each problem that has lasted, together with the others of its kind. A
// failed run is left to its singleton, which has reported it unless an operator has stopped it.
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
		if now.Sub(since) >= ReportAfter && !slices.Contains(due, p.Kind) {
			due = append(due, p.Kind)
		}
	}

	for _, kind := range due {
		messages = append(messages, t.report(byKind[kind])...)
	}
	return messages
}

// report records problems of one kind as reported, and returns their message if they get one.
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

// add puts the ids of a message into an alert, and reports whether that is a new one.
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

// reportRecoveries closes the alerts whose ids have all recovered, or are no longer listed.
func (t *tracker) reportRecoveries(now time.Time, assessment problems.Assessment) (messages []Message) {
	isFailing := map[key]bool{}
	for _, id := range assessment.IDs {
		if p, _ := assessment.ProblemOf(id.ID); p.Severity == problems.Error || t.program.reportedFailure(id) != "" {
			isFailing[keyOf(id)] = true
		}
	}

	before := t.passingSince
	t.passingSince = map[key]time.Time{}
	hasRecovered := func(k key) bool {
		if isFailing[k] {
			return false
		}
		since := cmp.Or(before[k], now)
		t.passingSince[k] = since
		return now.Sub(since) >= recoverAfter || t.statusByKey[k].State == highlander.IDFinished // its process may exit now
	}

	t.alerts = slices.DeleteFunc(t.alerts, func(a *alert) bool {
		subject := a.subject()
		if a.Keys = slices.DeleteFunc(a.Keys, hasRecovered); len(a.Keys) > 0 {
			return false
		}
		messages = append(messages, ofRecovery(a, t.statusByKey[subject], assessment.IDs))
		return true
	})
	return messages
}

func (t *tracker) hasAlert(k key) bool {
	return slices.ContainsFunc(t.alerts, func(a *alert) bool { return slices.Contains(a.Keys, k) })
}

// hasAnswer reports whether the cluster has answered the latest request for a report.
func (t *tracker) hasAnswer() bool { return t.statusByKey != nil }

// problemOf returns the problem of an id in the latest report, or the zero value.
func (t *tracker) problemOf(k key) problems.Problem {
	p, _ := t.assessment.ProblemOf(t.statusByKey[k].ID)
	return p
}

// hasError reports whether "status --strict" fails for an id, or for the cluster.
func (t *tracker) hasError(k key) bool {
	if k == clusterKey {
		return !t.hasAnswer()
	}
	return t.problemOf(k).Severity == problems.Error
}

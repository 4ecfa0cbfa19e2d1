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

// maxOpenPerKind is how many incidents of one kind may be open. Further ids join the latest without
// a message. One cause, such as a database that hangs, reaches the jobs of a crontab tick by tick.
const maxOpenPerKind = 3

// clusterKey stands for the cluster in an incident. No id is empty.
var clusterKey = cronline.KeyOf("", nil)

// role says which incidents a node opens. In any role, it closes the ones that it could not store for
// its successor.
type role int

const (
	starting  role = iota // it has not reached the cluster yet, and reports that
	standby               // another node has the hidden lease
	unclaimed             // no node has the lease: it reports the standstills, unless their last holder can
	inCharge              // it has the lease, or was the last node to have it
)

// ledger decides which messages the reports of a cluster call for. It does no I/O and reads no clock.
//
// Invariant: an id is in at most one open incident.
type ledger struct {
	program  Program
	open     []*incident // the oldest first
	notices  []*notice   // of --notify, the oldest first
	warnings warnings
	self     string // this node
	role     role

	// hasLease says that this node has the hidden lease now. It stays in charge after a loss.
	hasLease bool

	// isFirst says that no replica has watched the program before. It lasts for one report.
	isFirst bool

	failingSince map[key]time.Time    // of the ids that have a problem, and are not reported yet
	passingSince map[key]time.Time    // of the reported ids that have no problem any more
	observed     map[string]time.Time // the time of each id's last failure, as of the last report
	recoveredAt  map[key]time.Time    // when --notify was told of an id's recovery, for relapseTime

	lastSent Message // by this node's singleton

	// The latest report. All are zero while the cluster does not answer.
	assessment  problems.Assessment
	listed      map[key]highlander.IDStatus
	hosts       []string // of the members
	cutOffCause string
}

// standstill is an id whose work is not being done.
type standstill struct {
	key     key
	id      string
	node    string    // its holder, or the last one
	since   time.Time // as the problem says, or else as observed
	problem problems.Problem
	failure *highlander.Failure // if that is the problem
}

func newLedger(p Program, self string) *ledger {
	return &ledger{
		program: p, self: self,
		passingSince: map[key]time.Time{}, failingSince: map[key]time.Time{}, recoveredAt: map[key]time.Time{},
	}
}

// isIdle reports whether the ledger needs no reports.
func (l *ledger) isIdle() bool { return l.role == standby && len(l.open) == 0 && len(l.notices) == 0 }

// resign leaves the program, with the stored incidents, to another node.
func (l *ledger) resign() {
	l.role, l.observed = standby, nil
	clear(l.failingSince)
	clear(l.passingSince)
	l.warnings.forgetReports()
	l.dropStored()
	for _, i := range l.open {
		i.isLeftOver = true
	}
}

// observeLease takes in who has the hidden lease. holder is empty if no node has it.
func (l *ledger) observeLease(holder string) {
	switch {
	case holder == "" && l.role != inCharge:
		l.role = unclaimed
	case holder != "" && holder != l.self && l.role != standby:
		l.resign()
	}
}

// observeError takes in that the cluster has not answered.
func (l *ledger) observeError(now time.Time, err error) []Message {
	l.assessment, l.listed, l.hosts, l.cutOffCause = problems.Assessment{}, nil, nil, ""
	clear(l.passingSince)
	reportsOutage := l.role == inCharge || (l.role == starting && !l.program.GivesUp)
	if !reportsOutage || l.program.isCluster() || l.isOpen(clusterKey) {
		clear(l.failingSince)
		return nil
	}

	since := cmp.Or(l.failingSince[clusterKey], now)
	l.failingSince[clusterKey] = since
	if now.Sub(since) < ReportAfter {
		return nil
	}

	// The ids get their full time again when the cluster is back.
	clear(l.failingSince)
	id := l.program.IDs[0]
	return l.report([]standstill{{key: clusterKey, id: id, since: since, problem: noAnswer(id, since, err)}})
}

// observeSent takes in a message of this node's singleton. The cluster may never learn of the failure:
// a worker that uses the cluster's database fails exactly while no failure can be stored.
func (l *ledger) observeSent(m Message) {
	l.lastSent = m
	k := cronline.KeyOf(m.ID, nil)
	if l.role == inCharge && !l.isOpen(k) {
		l.add(m, k)
	}
}

// observe takes in a report of the whole cluster.
func (l *ledger) observe(now time.Time, report highlander.Report) []Message {
	report.IDs = slices.DeleteFunc(slices.Clone(report.IDs), func(id highlander.IDStatus) bool { return !l.program.owns(id) })
	l.assessment, l.listed = problems.Assess(report, now), make(map[key]highlander.IDStatus, len(report.IDs))
	l.hosts, l.cutOffCause = hostsOf(report.Members), cutOffCause(report)
	for _, id := range l.assessment.IDs {
		if k := keyOf(id); !l.hasError(k) { // the old and the new id of a line may both be listed
			l.listed[k] = id
		}
	}

	var messages []Message
	switch {
	case l.role == inCharge:
		messages = slices.Concat(l.adoptFailures(now, report.IDs), l.reportDeaths(l.assessment), l.reportStandstills(now, l.assessment))
		l.isFirst = false
	case l.role == unclaimed && l.outlivesLastHolder(report):
		messages = l.reportStandstills(now, l.assessment)
	default:
		clear(l.failingSince)
	}
	return append(messages, l.reportRecoveries(now, l.assessment)...)
}

// outlivesLastHolder reports whether the cluster hears from this node, but not from the last holder of
// the program. A server that refuses writes hears from no node.
func (l *ledger) outlivesLastHolder(report highlander.Report) bool {
	isHeard := func(node string) bool {
		return slices.ContainsFunc(report.Members, func(m highlander.Member) bool { return m.Node == node && m.SilentSince.IsZero() })
	}
	return isHeard(l.self) && !slices.ContainsFunc(report.IDs, func(id highlander.IDStatus) bool {
		last := lastNode(id)
		return id.ID == l.program.IDs[0] && last != l.self && isHeard(last)
	})
}

// adoptFailures opens incidents for the failures that singletons have reported, on whichever node.
// It returns messages only for failures that began before the program had --on-failure.
func (l *ledger) adoptFailures(now time.Time, ids []highlander.IDStatus) (messages []Message) {
	before := l.observed
	l.observed = make(map[string]time.Time, len(ids))
	for _, id := range ids {
		k, f := keyOf(id), id.Failure
		if f == nil {
			l.observed[id.ID] = time.Time{}
			continue
		}
		l.observed[id.ID] = f.Time

		// A run may have failed, and the next one succeeded, between two reports. The earlier one may
		// be that of another node, which would still have an open incident for so recent a failure.
		last, known := before[id.ID]
		if !known {
			last = now.Add(-recoverAfter)
		}
		kind := l.program.reportedFailure(id)
		if f.Time.After(last) && !f.Tick.IsZero() {
			kind = problems.RunFailed
			delete(l.passingSince, k)
		}
		if kind == "" || l.isOpen(k) {
			continue
		}
		m := ofFailure(id.ID, cronline.OriginOf(id.Checkpoint).Source, *f, kind == problems.Failed)
		m.Failure.Since = cmp.Or(f.Since, f.Time)
		if isNew := l.add(m, k); isNew && l.isFirst && now.Sub(m.Failure.Since) >= ReportAfter {
			messages = append(messages, m)
		}
	}
	return messages
}

// reportDeaths reports a crash loop of dying nodes at once. No singleton sees it, and this node may
// not live for [ReportAfter].
func (l *ledger) reportDeaths(a problems.Assessment) (messages []Message) {
	for _, id := range a.IDs {
		p, _ := a.ProblemOf(id.ID)
		if p.Kind != problems.CrashLoop || problems.DeathsInRow(id) < hooks.CrashLoopFailures || l.isOpen(keyOf(id)) {
			continue
		}
		if m := ofDeaths(id); l.add(m, keyOf(id)) {
			messages = append(messages, m)
		}
	}
	return messages
}

// reportStandstills reports each problem that has lasted, together with the others of its kind. A
// failed run is left to its singleton, which has reported it unless an operator has stopped it.
func (l *ledger) reportStandstills(now time.Time, a problems.Assessment) (messages []Message) {
	var due []problems.Kind
	byKind := map[problems.Kind][]standstill{}
	before := l.failingSince
	l.failingSince = map[key]time.Time{}
	for _, id := range a.IDs {
		k := keyOf(id)
		p, _ := a.ProblemOf(id.ID)
		if p.Severity != problems.Error || p.Kind == problems.RunFailed || l.isOpen(k) {
			continue
		}

		since := cmp.Or(before[k], now)
		l.failingSince[k] = since
		byKind[p.Kind] = append(byKind[p.Kind], standstill{key: k, id: id.ID, node: lastNode(id), since: cmp.Or(p.Since, since), problem: p})
		if now.Sub(since) >= ReportAfter && !slices.Contains(due, p.Kind) {
			due = append(due, p.Kind)
		}
	}

	for _, kind := range due {
		messages = append(messages, l.report(byKind[kind])...)
	}
	return messages
}

// report records standstills of one kind as reported, and returns their message if they get one.
func (l *ledger) report(ids []standstill) []Message {
	var keys []key
	for _, s := range ids {
		keys = append(keys, s.key)
	}
	if m := ofStandstills(ids); l.add(m, keys...) {
		return []Message{m}
	}
	return nil
}

// add puts the ids of a message into an incident, and reports whether that is a new one.
func (l *ledger) add(m Message, keys ...key) (isNew bool) {
	alike := slices.DeleteFunc(slices.Clone(l.open), func(i *incident) bool { return i.Kind != m.Kind })
	if isNew = len(alike) < maxOpenPerKind; isNew {
		i := &incident{ID: m.ID, Kind: m.Kind, Since: m.Failure.Since.Unix(), message: m}
		alike, l.open = append(alike, i), append(l.open, i)
	}

	latest := alike[len(alike)-1]
	latest.Keys = append(latest.Keys, keys...)
	latest.Count += len(keys)
	for _, k := range keys {
		delete(l.passingSince, k)
	}
	return isNew
}

// reportRecoveries closes the incidents whose ids have all recovered, or are no longer listed.
func (l *ledger) reportRecoveries(now time.Time, a problems.Assessment) (messages []Message) {
	isFailing := map[key]bool{}
	for _, id := range a.IDs {
		if p, _ := a.ProblemOf(id.ID); p.Severity == problems.Error || l.program.reportedFailure(id) != "" {
			isFailing[keyOf(id)] = true
		}
	}

	before := l.passingSince
	l.passingSince = map[key]time.Time{}
	hasRecovered := func(k key) bool {
		if isFailing[k] {
			return false
		}
		since := cmp.Or(before[k], now)
		l.passingSince[k] = since
		return now.Sub(since) >= recoverAfter || l.listed[k].State == highlander.IDFinished // its process may exit now
	}

	l.open = slices.DeleteFunc(l.open, func(i *incident) bool {
		subject := i.subject()
		if i.Keys = slices.DeleteFunc(i.Keys, hasRecovered); len(i.Keys) > 0 {
			return false
		}
		messages = append(messages, ofRecovery(i, l.listed[subject], a.IDs))
		return true
	})
	return messages
}

func (l *ledger) isOpen(k key) bool {
	return slices.ContainsFunc(l.open, func(i *incident) bool { return slices.Contains(i.Keys, k) })
}

// hasAnswer reports whether the cluster has answered the latest request for a report.
func (l *ledger) hasAnswer() bool { return l.listed != nil }

// problemOf returns the problem of an id in the latest report, or the zero value.
func (l *ledger) problemOf(k key) problems.Problem {
	p, _ := l.assessment.ProblemOf(l.listed[k].ID)
	return p
}

// hasError reports whether "status --strict" fails for an id, or for the cluster.
func (l *ledger) hasError(k key) bool {
	if k == clusterKey {
		return !l.hasAnswer()
	}
	return l.problemOf(k).Severity == problems.Error
}

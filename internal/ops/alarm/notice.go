package alarm

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/internal/ops/problems"
)

const (
	// gatherTime is how long the message about a failed run waits for other jobs to fail.
	gatherTime = 10 * time.Second

	remindAfter = 24 * time.Hour

	// maxQuietFailures is how many calls for one message may fail before status warns.
	maxQuietFailures = 2

	// relapseTime damps a job that fails now and then: if it fails again within this time of its
	// recovery, its next recovery waits for as long. Delaying the failure instead would hide a real one.
	relapseTime = time.Hour
)

// callPauses returns the pauses before a failed call of --notify is repeated.
func callPauses() *retry.Backoff {
	return &retry.Backoff{First: 5 * time.Second, Max: 10 * time.Minute}
}

// notice records what --notify has been told about ids whose problems began together. The open
// incidents say which ids are failing, and the notices follow them. The two are grouped differently,
// because incidents count the calls of --on-recovery.
type notice struct {
	incident

	Sent int64 `json:"sent,omitempty"` // when a call last succeeded, in Unix seconds
	Hold int64 `json:"hold,omitempty"` // no recovery before this time: see relapseTime

	// isLocal marks the notice of a standstill that only this node knows, as in an outage. This node
	// sends it without the lease. All other notices belong to the holder of the lease.
	isLocal bool

	// dueAt is when this node has found the standstill of a local notice, and otherwise zero.
	dueAt time.Time

	notBefore time.Time      // the next call
	pauses    *retry.Backoff // nil unless the last call has failed
	failures  int            // of the latest calls in a row
}

// updateNotices lets the notices follow the incidents.
func (l *ledger) updateNotices(now time.Time) {
	l.updateWarnings(now)
	maps.DeleteFunc(l.recoveredAt, func(_ key, t time.Time) bool { return now.Sub(t) >= relapseTime })

	for _, n := range l.notices {
		// An id that recovers before the others leaves, so that its next problem gets a message.
		if failing := l.stillFailing(n); len(failing) > 0 && l.mayEnd(now, n) {
			n.Keys = failing
		}
	}

	// A false alarm stays until its incident is closed, which would otherwise get a new notice.
	l.notices = slices.DeleteFunc(l.notices, func(n *notice) bool { return l.isFalseAlarm(n) && len(l.stillFailing(n)) == 0 })

	for _, i := range l.open {
		if i.isLeftOver && !i.isStored { // its notice may have ended: see isReportedElsewhere
			continue
		}
		isLocal := !i.isStored && !isFailure(i.Kind)
		for _, k := range i.Keys {
			if !l.isNoticed(k) && (isLocal || l.role == inCharge) {
				l.addToNotice(now, l.asSeenFromHere(*i), k, isLocal)
			}
		}
	}
}

// addToNotice puts an id of an incident into the notice of its kind that awaits its first call, or into a new one.
func (l *ledger) addToNotice(now time.Time, i incident, k key, isLocal bool) {
	for _, n := range l.notices {
		if isNew := n.Sent == 0 && n.pauses == nil; isNew && n.Kind == i.Kind && n.isLocal == isLocal {
			n.Keys, n.Count = append(n.Keys, k), n.Count+1
			return
		}
	}

	n := &notice{incident: i, isLocal: isLocal}
	n.Keys, n.Count = keys{k}, 1
	if isLocal {
		n.dueAt = now
	}
	if s, found := l.describe(k, i.Kind); found {
		n.ID, n.Since, n.message = s.id, cmp.Or(s.since, time.Unix(i.Since, 0)).Unix(), ofStandstills([]standstill{s})
	}
	if i.Kind == problems.RunFailed && len(l.listed) > 1 {
		n.notBefore = now.Add(gatherTime)
	}
	l.notices = append(l.notices, n)
}

// mayEnd reports whether a notice has been sent, and its recovery need not wait. An operator
// who removes or resets the job ends the wait.
func (l *ledger) mayEnd(now time.Time, n *notice) bool {
	if now.Unix() >= n.Hold {
		return n.Sent != 0
	}
	id, isListed := l.listed[n.subject()]
	job, _ := cron.DecodeStatus(id.Checkpoint)
	return l.hasAnswer() && (!isListed || job.AcknowledgedAt.Unix() >= n.Sent)
}

// stillFailing returns the ids of a notice that have not recovered, or have a new error that is yet to
// be reported.
func (l *ledger) stillFailing(n *notice) (failing keys) {
	for _, k := range n.Keys {
		isFailing := l.isOpen(k) || l.hasError(k) || n.isHiddenByPause(l.listed[k])
		if isFailing && !l.isReportedElsewhere(n, k) {
			failing = append(failing, k)
		}
	}
	return failing
}

// isReportedElsewhere reports whether an id has a holder again, and a problem that the node in charge
// reports. A standby's notice ends with its process, so it must not wait for a monthly job. It does
// wait for an id that it has named as having no holder, because the recovery would be the last word about it.
func (l *ledger) isReportedElsewhere(n *notice, k key) bool {
	isOfHolder := n.Kind == problems.NoHolder || n.Kind == NoAnswer && k != clusterKey
	hasHolderAgain := isOfHolder && l.problemOf(k).Kind != problems.NoHolder
	isNamed := n.Kind == problems.NoHolder && l.listed[k].ID == n.ID
	hasProblem := l.hasError(k) || l.program.reportedFailure(l.listed[k]) != ""
	return l.role == standby && hasHolderAgain && hasProblem && !isNamed
}

// isHiddenByPause reports whether a job has lost its error only because it is paused. A failed run
// needs no such rule, as its incident stays open.
func (n *notice) isHiddenByPause(id highlander.IDStatus) bool {
	if n.Kind != problems.RunHangs && n.Kind != problems.TickMissed {
		return false
	}
	job, _ := cron.DecodeStatus(id.Checkpoint)
	return job.Paused && max(job.LastSuccess.Unix(), job.AcknowledgedAt.Unix()) <= n.Since
}

// nextCall returns a notice that is due with its message, or nil. hasRecord says that this node has
// the lease, and that its checkpoint is saved.
func (l *ledger) nextCall(now time.Time, hasRecord bool) (*notice, Message) {
	for _, n := range l.notices {
		isOurs := n.isLocal || hasRecord && l.hasAnswer()
		switch {
		case !isOurs || now.Before(n.notBefore) || l.isFalseAlarm(n):
		case n.Sent == 0:
			return n, l.ofBeginning(n)
		case l.mayEnd(now, n) && l.hasAnswer() && len(l.stillFailing(n)) == 0:
			return n, l.ofEnd(n)
		case now.Sub(time.Unix(n.Sent, 0)) >= l.program.reminderInterval() && slices.ContainsFunc(n.Keys, l.hasError):
			return n, l.ofReminder(n)
		}
	}
	if n := l.warnings.nextDue(now); n != nil && hasRecord && l.hasAnswer() {
		return &n.notice, l.ofWarning(n)
	}
	return nil, Message{}
}

// observeCall takes in the result of the call for a message of nextCall.
func (l *ledger) observeCall(now time.Time, n *notice, m Message, err error) {
	switch {
	case err != nil:
		n.pauses, n.failures = cmp.Or(n.pauses, callPauses()), n.failures+1
		n.notBefore = now.Add(n.pauses.Next())
	case m.IsRecovery && m.IsWarning:
		l.warnings.remove(n)
	case m.IsRecovery:
		l.notices = slices.DeleteFunc(l.notices, func(other *notice) bool { return other == n })
		for _, k := range n.Keys {
			l.recoveredAt[k] = now
		}
	default:
		if l.isRelapse(n) {
			n.Hold = now.Add(relapseTime).Unix()
		}
		n.Sent, n.pauses, n.failures = now.Unix(), nil, 0
	}
}

// keepsFailing reports whether the calls for some message keep failing. A webhook may refuse one text,
// and take the others.
func (l *ledger) keepsFailing() bool {
	return slices.ContainsFunc(l.notices, func(n *notice) bool { return n.failures > maxQuietFailures }) ||
		slices.ContainsFunc(l.warnings.notices, func(n *warningNotice) bool { return n.failures > maxQuietFailures })
}

// isRelapse reports whether a notice is about the runs of jobs that have all recovered recently.
func (l *ledger) isRelapse(n *notice) bool {
	isOfRuns := n.Kind == problems.RunFailed || n.Kind == problems.RunHangs
	return isOfRuns && !slices.ContainsFunc(n.Keys, func(k key) bool { return l.recoveredAt[k].IsZero() })
}

// hurry ends the waits of the notices, because this process is about to exit and may have no successor.
// If its command has failed for good, it says so even when the cluster does not answer.
func (l *ledger) hurry() {
	for _, n := range l.notices {
		n.notBefore = time.Time{}
		if n.Kind == problems.Failed && n.Sent == 0 {
			n.isLocal = true
		}
	}
}

func (l *ledger) isNoticed(k key) bool {
	return slices.ContainsFunc(l.notices, func(n *notice) bool { return slices.Contains(n.Keys, k) })
}

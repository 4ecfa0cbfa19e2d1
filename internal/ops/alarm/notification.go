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

// notification records what --notify has been told about ids whose problems began together. The open
// alerts say which ids are failing, and the notifications follow them. The two are grouped differently,
// because alerts count the calls of --on-recovery.
type notification struct {
	alert

	Sent              int64 `json:"sent,omitempty"` // when a call last succeeded, in Unix seconds
	RecoveryNotBefore int64 `json:"hold,omitempty"` // no recovery before this time: see relapseTime

	// isLocal marks the notification of a idProblem that only this node knows, as in an outage. This node
	// sends it without the lease. All other notifications belong to the holder of the lease.
	isLocal bool

	// dueAt is when this node has found the idProblem of a local notification, and otherwise zero.
	dueAt time.Time

	notBefore time.Time      // the next call
	pauses    *retry.Backoff // nil unless the last call has failed
	failures  int            // of the latest calls in a row
}

// updateNotifications lets the notifications follow the alerts.
func (t *tracker) updateNotifications(now time.Time) {
	t.updateWarnings(now)
	maps.DeleteFunc(t.recoveredAt, func(_ key, at time.Time) bool { return now.Sub(at) >= relapseTime })

	for _, n := range t.notifications {
		// An id that recovers before the others leaves, so that its next problem gets a message.
		if failing := t.stillFailing(n); len(failing) > 0 && t.mayEnd(now, n) {
			n.Keys = failing
		}
	}

	// A false alarm stays until its alert is closed, which would otherwise get a new notification.
	t.notifications = slices.DeleteFunc(t.notifications, func(n *notification) bool { return t.isFalseAlarm(n) && len(t.stillFailing(n)) == 0 })

	for _, a := range t.alerts {
		if a.isLeftOver && !a.isStored { // its notification may have ended: see isReportedElsewhere
			continue
		}
		isLocal := !a.isStored && !isFailure(a.Kind)
		for _, k := range a.Keys {
			if !t.hasNotification(k) && (isLocal || t.role == reporter) {
				t.addToNotification(now, t.adjustIfCutOff(*a), k, isLocal)
			}
		}
	}
}

// addToNotification puts an id of an alert into the notification of its kind that awaits its first call, or into a new one.
func (t *tracker) addToNotification(now time.Time, a alert, k key, isLocal bool) {
	for _, n := range t.notifications {
		if isNew := n.Sent == 0 && n.pauses == nil; isNew && n.Kind == a.Kind && n.isLocal == isLocal {
			n.Keys, n.Count = append(n.Keys, k), n.Count+1
			return
		}
	}

	n := &notification{alert: a, isLocal: isLocal}
	n.Keys, n.Count = keys{k}, 1
	if isLocal {
		n.dueAt = now
	}
	if s, found := t.describe(k, a.Kind); found {
		n.ID, n.Since, n.message = s.id, cmp.Or(s.since, time.Unix(a.Since, 0)).Unix(), ofProblems([]idProblem{s})
	}
	if a.Kind == problems.RunFailed && len(t.statusByKey) > 1 {
		n.notBefore = now.Add(gatherTime)
	}
	t.notifications = append(t.notifications, n)
}

// mayEnd reports whether a notification has been sent, and its recovery need not wait. An operator
// who removes or resets the job ends the wait.
func (t *tracker) mayEnd(now time.Time, n *notification) bool {
	if now.Unix() >= n.RecoveryNotBefore {
		return n.Sent != 0
	}
	id, isListed := t.statusByKey[n.subject()]
	job, _ := cron.DecodeStatus(id.Checkpoint)
	return t.hasAnswer() && (!isListed || job.AcknowledgedAt.Unix() >= n.Sent)
}

// stillFailing returns the ids of a notification that have not recovered, or have a new error that is yet to
// be reported.
func (t *tracker) stillFailing(n *notification) (failing keys) {
	for _, k := range n.Keys {
		isFailing := t.hasAlert(k) || t.hasError(k) || n.isHiddenByPause(t.statusByKey[k])
		if isFailing && !t.isReportedElsewhere(n, k) {
			failing = append(failing, k)
		}
	}
	return failing
}

// isReportedElsewhere reports whether an id has a holder again, and a problem that the node in charge
// reports. A standby's notification ends with its process, so it must not wait for a monthly job. It does
// wait for an id that it has named as having no holder, because the recovery would be the last word about it.
func (t *tracker) isReportedElsewhere(n *notification, k key) bool {
	isOfHolder := n.Kind == problems.NoHolder || n.Kind == NoAnswer && k != clusterKey
	hasHolderAgain := isOfHolder && t.problemOf(k).Kind != problems.NoHolder
	isNamed := n.Kind == problems.NoHolder && t.statusByKey[k].ID == n.ID
	hasProblem := t.hasError(k) || t.program.reportedFailure(t.statusByKey[k]) != ""
	return t.role == standby && hasHolderAgain && hasProblem && !isNamed
}

// isHiddenByPause reports whether a job has lost its error only because it is paused. A failed run
// needs no such rule, as its alert stays open.
func (n *notification) isHiddenByPause(id highlander.IDStatus) bool {
	if n.Kind != problems.RunHangs && n.Kind != problems.TickMissed {
		return false
	}
	job, _ := cron.DecodeStatus(id.Checkpoint)
	return job.Paused && max(job.LastSuccess.Unix(), job.AcknowledgedAt.Unix()) <= n.Since
}

// nextCall returns a notification that is due with its message, or nil. isRecordSaved says that this node has
// the lease, and that its checkpoint is saved.
func (t *tracker) nextCall(now time.Time, isRecordSaved bool) (*notification, Message) {
	for _, n := range t.notifications {
		isOurs := n.isLocal || isRecordSaved && t.hasAnswer()
		switch {
		case !isOurs || now.Before(n.notBefore) || t.isFalseAlarm(n):
		case n.Sent == 0:
			return n, t.ofFirstCall(n)
		case t.mayEnd(now, n) && t.hasAnswer() && len(t.stillFailing(n)) == 0:
			return n, t.ofEnd(n)
		case now.Sub(time.Unix(n.Sent, 0)) >= t.program.reminderInterval() && slices.ContainsFunc(n.Keys, t.hasError):
			return n, t.ofReminder(n)
		}
	}
	if n := t.warnings.nextDue(now); n != nil && isRecordSaved && t.hasAnswer() {
		return &n.notification, t.ofWarning(n)
	}
	return nil, Message{}
}

// observeCall takes in the result of the call for a message of nextCall.
func (t *tracker) observeCall(now time.Time, n *notification, m Message, err error) {
	switch {
	case err != nil:
		n.pauses, n.failures = cmp.Or(n.pauses, callPauses()), n.failures+1
		n.notBefore = now.Add(n.pauses.Next())
	case m.IsRecovery && m.IsWarning:
		t.warnings.remove(n)
	case m.IsRecovery:
		t.notifications = slices.DeleteFunc(t.notifications, func(other *notification) bool { return other == n })
		for _, k := range n.Keys {
			t.recoveredAt[k] = now
		}
	default:
		if t.isRelapse(n) {
			n.RecoveryNotBefore = now.Add(relapseTime).Unix()
		}
		n.Sent, n.pauses, n.failures = now.Unix(), nil, 0
	}
}

// keepsFailing reports whether the calls for some message keep failing. A webhook may refuse one text,
// and take the others.
func (t *tracker) keepsFailing() bool {
	return slices.ContainsFunc(t.notifications, func(n *notification) bool { return n.failures > maxQuietFailures }) ||
		slices.ContainsFunc(t.warnings.notifications, func(n *warningNotification) bool { return n.failures > maxQuietFailures })
}

// isRelapse reports whether a notification is about the runs of jobs that have all recovered recently.
func (t *tracker) isRelapse(n *notification) bool {
	isOfRuns := n.Kind == problems.RunFailed || n.Kind == problems.RunHangs
	return isOfRuns && !slices.ContainsFunc(n.Keys, func(k key) bool { return t.recoveredAt[k].IsZero() })
}

// hurry ends the waits of the notifications, because this process is about to exit and may have no successor.
// If its command has failed for good, it says so even when the cluster does not answer.
func (t *tracker) prepareForExit() {
	for _, n := range t.notifications {
		n.notBefore = time.Time{}
		if n.Kind == problems.Failed && n.Sent == 0 {
			n.isLocal = true
		}
	}
}

func (t *tracker) hasNotification(k key) bool {
	return slices.ContainsFunc(t.notifications, func(n *notification) bool { return slices.Contains(n.Keys, k) })
}

package alarm

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/ops/problems"
)

const (
	// warnAfter is how long a warning must last before it is sent. It is longer than a deploy or a reboot, so
	// that these cause no message.
	warnAfter = 10 * time.Minute

	// warningEndsAfter is how long a warning must be absent before its end is sent. Without this delay, each
	// deploy of a single replica would end "no standby", because the new process is briefly a standby for the
	// old one.
	warningEndsAfter = time.Minute
)

// warning is a problem of severity Warning, which is sent to --notify if it lasts.
type warning struct {
	warningID
	idProblem
}

// warningID identifies a warning across cluster reports. Warnings with the same group can share a message.
type warningID struct {
	group problems.Kind // the kind of problem if the warning is about an id; otherwise ofCluster
	key   key           // the hash of the id; for a warning about hosts or the cluster, the hash of its kind
}

// ofCluster is the group of all warnings about hosts and the cluster. They form one group because the loss of a
// host causes several of them, which should share a message.
const ofCluster = ""

// delay returns how long a warning must last before it is sent. The delay is short for the warnings that two
// nodes held an id at once, because they describe a past event, and would disappear just as warnAfter ends. A
// warning about interruptions is not delayed, because each further interruption would reset the timer.
func (w warning) delay() time.Duration {
	switch w.group {
	case problems.RanTwice, problems.HeldTwice:
		return ReportAfter
	case problems.Interrupted:
		return 0
	}
	return warnAfter
}

// firstSeen records since when a warning has been in every cluster report. The time is reset when the warning's
// subject (an id, or a list of hosts) changes, so that consecutive reboots of different hosts do not count as
// one long outage.
type firstSeen struct {
	subject string
	since   time.Time
}

// flapping measures how long the warning about unreachable hosts has lasted, ignoring short gaps. A host whose
// link flaps is unreachable in only some cluster reports, and may also keep the cluster from answering. If each
// gap reset the timer, the warning would never last long enough to be sent.
type flapping struct {
	first    firstSeen
	lastSeen time.Time
}

// observe returns when the hosts of w became unreachable, ignoring gaps shorter than warningEndsAfter. If there
// was such a gap, observe adds to the text of w that the hosts have been unreachable repeatedly.
func (f *flapping) observe(now time.Time, w *warning) firstSeen {
	if f.first.subject != w.id || now.Sub(f.lastSeen) >= warningEndsAfter {
		f.first = firstSeen{w.id, now}
	}
	f.lastSeen = now
	if w.problem.Since.After(f.first.since) {
		w.problem.Detail = "and repeatedly since " + problems.Time(f.first.since)
	}
	return f.first
}

// warningNotification records what --notify has been told about warnings that share a message.
type warningNotification struct {
	notification

	Group problems.Kind `json:"group,omitempty"`

	isOver bool // all its warnings have been gone for warningEndsAfter
}

// warnings is the part of a tracker that decides when warnings are sent to --notify. Only the holder of the
// reporter lease sends them. The notifications are saved in the checkpoint, but the timers are not, so the
// delay of a warning starts again on the next holder.
//
// Invariant: a warning is in at most one notification.
type warnings struct {
	notifications []*warningNotification // the oldest first

	shown     []warning // the warnings in the latest cluster report
	firstSeen map[warningID]firstSeen
	goneSince map[warningID]time.Time // when a warning that has a notification was first absent
	flapping  flapping
}

// observe processes shown, the warnings of a cluster report. mayBeHidden reports whether a warning that is
// missing from shown could still apply, because a more urgent problem of the same id hides it.
func (ws *warnings) observe(now time.Time, shown []warning, mayBeHidden func(warningID) bool) {
	before := ws.firstSeen
	ws.shown, ws.firstSeen = shown, make(map[warningID]firstSeen, len(shown))
	for i, w := range shown {
		s := before[w.warningID]
		switch {
		case w.problem.Kind == problems.Unreachable:
			s = ws.flapping.observe(now, &shown[i])
		case s.subject != w.id:
			s = firstSeen{w.id, now}
		}
		ws.firstSeen[w.warningID] = s
	}

	ws.endNotifications(now, mayBeHidden)
	for _, w := range shown {
		if now.Sub(ws.firstSeen[w.warningID].since) >= w.delay() && !ws.hasNotification(w.warningID) {
			ws.addNotification(w)
		}
	}
}

// resetTimers is called when this node stops seeing cluster reports, because it then cannot tell how long a
// warning has been present or absent.
func (ws *warnings) resetTimers() { ws.shown, ws.firstSeen, ws.goneSince = nil, nil, nil }

// endNotifications removes from each notification the warnings that have been absent for warningEndsAfter. If
// that applies to all its warnings, the notification is marked as over instead, or is dropped if it was never
// sent.
func (ws *warnings) endNotifications(now time.Time, mayBeHidden func(warningID) bool) {
	before := ws.goneSince
	ws.goneSince = map[warningID]time.Time{}
	for _, n := range ws.notifications {
		lasting := slices.DeleteFunc(slices.Clone(n.Keys), func(k key) bool {
			id := warningID{n.Group, k}
			if _, isShown := ws.firstSeen[id]; isShown || mayBeHidden(id) {
				return false
			}
			ws.goneSince[id] = cmp.Or(before[id], now)
			return now.Sub(ws.goneSince[id]) >= warningEndsAfter
		})
		if n.isOver = len(lasting) == 0; !n.isOver {
			n.Keys = lasting
		}
	}
	ws.notifications = slices.DeleteFunc(ws.notifications, func(n *warningNotification) bool { return n.isOver && n.Sent == 0 })
}

// addNotification creates a notification for a warning that is due. It includes all other current warnings of
// the same group that have no notification yet, even if they are not due.
//
// A warning about interruptions is added to the group's existing notification, if there is one. The jobs of a
// crontab get their leases back one by one, and would otherwise cause separate messages.
func (ws *warnings) addNotification(due warning) {
	i := slices.IndexFunc(ws.notifications, func(n *warningNotification) bool { return n.Group == due.group })
	if i < 0 || due.group != problems.Interrupted {
		i, ws.notifications = len(ws.notifications), append(ws.notifications, &warningNotification{Group: due.group})
	}

	n := ws.notifications[i]
	for _, w := range ws.shown {
		if w.group != due.group || ws.hasNotification(w.warningID) {
			continue
		}
		if n.Count == 0 {
			n.ID, n.Kind, n.Since = w.id, w.problem.Kind, cmp.Or(w.problem.Since, ws.firstSeen[w.warningID].since).Unix()
		}
		n.Keys, n.Count, n.isOver = append(n.Keys, w.warningID.key), n.Count+1, false
	}
}

func (n *warningNotification) has(id warningID) bool {
	return n.Group == id.group && slices.Contains(n.Keys, id.key)
}

func (ws *warnings) hasNotification(id warningID) bool {
	return slices.ContainsFunc(ws.notifications, func(n *warningNotification) bool { return n.has(id) })
}

// describe returns the warnings of n that are in the latest cluster report.
func (ws *warnings) describe(n *warningNotification) (shown []idProblem) {
	for _, w := range ws.shown {
		if n.has(w.warningID) {
			shown = append(shown, w.idProblem)
		}
	}
	return shown
}

// nextDue returns a notification for which --notify should run now, to announce its warnings or their end. It
// returns nil if there is none.
func (ws *warnings) nextDue(now time.Time) *warningNotification {
	for _, n := range ws.notifications {
		begins := n.Sent == 0 && len(ws.describe(n)) > 0
		if (begins || n.isOver) && !now.Before(n.notBefore) {
			return n
		}
	}
	return nil
}

// remove deletes a notification after the message about its end has been sent.
func (ws *warnings) remove(ended *notification) {
	ws.notifications = slices.DeleteFunc(ws.notifications, func(n *warningNotification) bool { return &n.notification == ended })
}

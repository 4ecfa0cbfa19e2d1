package alarm

import (
	"cmp"
	"slices"
	"time"

	"highlander/internal/ops/problems"
)

const (
	// warnAfter is how long a warning must last. A deploy or a reboot takes less.
	warnAfter = 10 * time.Minute

	// warningEndsAfter is how long a warning must be gone. A deploy gives a single replica a standby
	// for a moment.
	warningEndsAfter = time.Minute
)

// warning is a line of status that --notify hears of if it lasts.
type warning struct {
	warningID
	idProblem
}

// warningID identifies a warning across reports. The warnings of a group share their messages.
type warningID struct {
	group problems.Kind // the kind, or ofCluster
	key   key           // of the id, or of the kind in ofCluster
}

// ofCluster is the group of all warnings about hosts and the cluster. The loss of a host causes several.
const ofCluster = ""

// delay returns how long a warning must last. That two nodes have held an id is over when it shows,
// and status shows it only for ten minutes.
func (w warning) delay() time.Duration {
	if w.group == problems.RanTwice || w.group == problems.HeldTwice {
		return ReportAfter
	}
	return warnAfter
}

// sighting says since when each report has had a warning. It begins anew with another subject, so the
// reboots of several hosts do not add up.
type firstSeen struct {
	subject string
	since   time.Time
}

// warningNotification is the notification of warnings that have begun together.
type warningNotification struct {
	notification

	Group problems.Kind `json:"group,omitempty"`

	isOver bool // all its warnings have been gone for warningEndsAfter
}

// warnings is the part of a tracker that decides when --notify hears of warnings. Only the holder of the
// hidden lease sends them. A record has the notifications, and the next holder counts the time of the others anew.
//
// Invariant: a warning is in at most one notification.
type warnings struct {
	notifications []*warningNotification // the oldest first

	shown     []warning // in the latest report
	firstSeen map[warningID]firstSeen
	goneSince map[warningID]time.Time // of the warnings in notifications
}

// observe takes in the warnings of a report. mayBeHidden reports whether a warning that is not among them
// may still hold.
func (ws *warnings) observe(now time.Time, shown []warning, mayBeHidden func(warningID) bool) {
	before := ws.firstSeen
	ws.shown, ws.firstSeen = shown, make(map[warningID]firstSeen, len(shown))
	for _, w := range shown {
		s := before[w.warningID]
		if s.subject != w.id {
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

// resetTimers begins all times anew, because this node no longer knows the state of the cluster.
func (ws *warnings) resetTimers() { *ws = warnings{notifications: ws.notifications} }

// endNotifications lets the warnings that are over leave their notifications. A notification that is over before it
// could be sent is dropped.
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

// addNotification adds a notification for a warning that is due, and for the others of its group that have none.
func (ws *warnings) addNotification(due warning) {
	n := &warningNotification{Group: due.group}
	for _, w := range ws.shown {
		if w.group != due.group || ws.hasNotification(w.warningID) {
			continue
		}
		if n.Count == 0 {
			n.ID, n.Kind, n.Since = w.id, w.problem.Kind, cmp.Or(w.problem.Since, ws.firstSeen[w.warningID].since).Unix()
		}
		n.Keys, n.Count = append(n.Keys, w.warningID.key), n.Count+1
	}
	ws.notifications = append(ws.notifications, n)
}

func (n *warningNotification) has(id warningID) bool {
	return n.Group == id.group && slices.Contains(n.Keys, id.key)
}

func (ws *warnings) hasNotification(id warningID) bool {
	return slices.ContainsFunc(ws.notifications, func(n *warningNotification) bool { return n.has(id) })
}

// describe returns the warnings of a notification that the latest report shows.
func (ws *warnings) describe(n *warningNotification) (shown []idProblem) {
	for _, w := range ws.shown {
		if n.has(w.warningID) {
			shown = append(shown, w.idProblem)
		}
	}
	return shown
}

// nextDue returns a notification whose first message or whose end is due, or nil.
func (ws *warnings) nextDue(now time.Time) *warningNotification {
	for _, n := range ws.notifications {
		begins := n.Sent == 0 && len(ws.describe(n)) > 0
		if (begins || n.isOver) && !now.Before(n.notBefore) {
			return n
		}
	}
	return nil
}

// remove forgets a notification whose end has been sent.
func (ws *warnings) remove(ended *notification) {
	ws.notifications = slices.DeleteFunc(ws.notifications, func(n *warningNotification) bool { return &n.notification == ended })
}

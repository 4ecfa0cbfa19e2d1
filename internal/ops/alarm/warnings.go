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
	standstill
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
type sighting struct {
	subject string
	since   time.Time
}

// warningNotice is the notice of warnings that have begun together.
type warningNotice struct {
	notice

	Group problems.Kind `json:"group,omitempty"`

	isOver bool // all its warnings have been gone for warningEndsAfter
}

// warnings is the part of a ledger that decides when --notify hears of warnings. Only the holder of the
// hidden lease sends them. A record has the notices, and the next holder counts the time of the others anew.
//
// Invariant: a warning is in at most one notice.
type warnings struct {
	notices []*warningNotice // the oldest first

	shown     []warning // in the latest report
	sightings map[warningID]sighting
	goneSince map[warningID]time.Time // of the warnings in notices
}

// observe takes in the warnings of a report. mayHave reports whether a warning that is not among them
// may still hold.
func (ws *warnings) observe(now time.Time, shown []warning, mayHave func(warningID) bool) {
	before := ws.sightings
	ws.shown, ws.sightings = shown, make(map[warningID]sighting, len(shown))
	for _, w := range shown {
		s := before[w.warningID]
		if s.subject != w.id {
			s = sighting{w.id, now}
		}
		ws.sightings[w.warningID] = s
	}

	ws.endNotices(now, mayHave)
	for _, w := range shown {
		if now.Sub(ws.sightings[w.warningID].since) >= w.delay() && !ws.isNoticed(w.warningID) {
			ws.addNotice(w)
		}
	}
}

// forgetReports begins all times anew, because this node no longer knows the state of the cluster.
func (ws *warnings) forgetReports() { *ws = warnings{notices: ws.notices} }

// endNotices lets the warnings that are over leave their notices. A notice that is over before it
// could be sent is dropped.
func (ws *warnings) endNotices(now time.Time, mayHave func(warningID) bool) {
	before := ws.goneSince
	ws.goneSince = map[warningID]time.Time{}
	for _, n := range ws.notices {
		lasting := slices.DeleteFunc(slices.Clone(n.Keys), func(k key) bool {
			id := warningID{n.Group, k}
			if _, isShown := ws.sightings[id]; isShown || mayHave(id) {
				return false
			}
			ws.goneSince[id] = cmp.Or(before[id], now)
			return now.Sub(ws.goneSince[id]) >= warningEndsAfter
		})
		if n.isOver = len(lasting) == 0; !n.isOver {
			n.Keys = lasting
		}
	}
	ws.notices = slices.DeleteFunc(ws.notices, func(n *warningNotice) bool { return n.isOver && n.Sent == 0 })
}

// addNotice adds a notice for a warning that is due, and for the others of its group that have none.
func (ws *warnings) addNotice(due warning) {
	n := &warningNotice{Group: due.group}
	for _, w := range ws.shown {
		if w.group != due.group || ws.isNoticed(w.warningID) {
			continue
		}
		if n.Count == 0 {
			n.ID, n.Kind, n.Since = w.id, w.problem.Kind, cmp.Or(w.problem.Since, ws.sightings[w.warningID].since).Unix()
		}
		n.Keys, n.Count = append(n.Keys, w.warningID.key), n.Count+1
	}
	ws.notices = append(ws.notices, n)
}

func (n *warningNotice) has(id warningID) bool {
	return n.Group == id.group && slices.Contains(n.Keys, id.key)
}

func (ws *warnings) isNoticed(id warningID) bool {
	return slices.ContainsFunc(ws.notices, func(n *warningNotice) bool { return n.has(id) })
}

// describe returns the warnings of a notice that the latest report shows.
func (ws *warnings) describe(n *warningNotice) (shown []standstill) {
	for _, w := range ws.shown {
		if n.has(w.warningID) {
			shown = append(shown, w.standstill)
		}
	}
	return shown
}

// nextDue returns a notice whose first message or whose end is due, or nil.
func (ws *warnings) nextDue(now time.Time) *warningNotice {
	for _, n := range ws.notices {
		begins := n.Sent == 0 && len(ws.describe(n)) > 0
		if (begins || n.isOver) && !now.Before(n.notBefore) {
			return n
		}
	}
	return nil
}

// remove forgets a notice whose end has been sent.
func (ws *warnings) remove(ended *notice) {
	ws.notices = slices.DeleteFunc(ws.notices, func(n *warningNotice) bool { return &n.notice == ended })
}

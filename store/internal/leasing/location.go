package leasing

import (
	"cmp"
	"time"
)

// staleTime is how long a name may go on leading to a former primary.
const staleTime = time.Minute

// location tracks which server this node is on, and its move to another.
type location struct {
	server string // Changes.Server; "" if the node makes no probes

	left      string  // the server before it, or ""
	arrivedAt Instant // when server last changed
	strayedAt Instant // since when all answers have come from what seems to be a former primary; or zero

	doubtUntil Instant // until then the node probes often, because its logins have led to both servers

	// A move has two steps. The node announces it in a renewal, so that the other nodes follow. When that renewal is
	// confirmed, or at switchAt, the driver switches connections. The move ends with the next snapshot.
	isMoving bool
	switchAt Instant // zero once the driver has been told
}

// noteSnapshot records the server of a snapshot, and reports whether it has changed.
func (l *location) noteSnapshot(server string, now Instant) bool {
	l.isMoving = l.switchAt != 0
	if server == l.server {
		return false
	}

	// A reconnect has overtaken the move. The nodes on the new server must not hear that this node is leaving.
	if l.isMoving {
		l.isMoving, l.switchAt = false, now
	}

	// A reconnect can follow a stale name too. A node that is back where it was must be free to leave again.
	left := l.server
	if server == l.left && l.server != "" {
		left, l.doubtUntil = "", now.Add(failOverTime)
	}
	l.server, l.left, l.arrivedAt, l.strayedAt = server, left, now, 0
	return true
}

// mayMoveTo records that a probe has found another primary, and reports whether the node may go there. newestBeat is
// the latest renewal that is stored there.
//
// A stale name can lead to a former primary, and that has stored no renewal since this node came to its present server.
// A successor has, because it has replicated them or because nodes work there. So the node goes to a server without
// such a renewal only when its probes have led there for staleTime.
func (l *location) mayMoveTo(server string, newestBeat uint64, clock clock) bool {
	since := l.arrivedAt
	if server == l.left {
		since = since.Add(staleTime) // other nodes may have left it later
	}
	if newestBeat == 0 || int64(newestBeat) >= clock.timeOfDayAt(since).UnixMilli() {
		return true
	}
	l.strayedAt, l.doubtUntil = cmp.Or(l.strayedAt, clock.now), clock.now.Add(failOverTime)
	return clock.now.Sub(l.strayedAt) >= staleTime
}

// confirm records that a probe has reached the present server.
func (l *location) confirm() { l.strayedAt = 0 }

func (l *location) beginMove(switchAt Instant) { l.isMoving, l.switchAt = true, switchAt }

func (l *location) noteSwitch() { l.switchAt = 0 }

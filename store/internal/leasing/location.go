package leasing

import "time"

// A stale name can lead probes to the server that a node has left. So the node returns there only when it has been
// away for minAway, and all its probes have led there for minReturnRun.
const (
	minAway      = time.Minute
	minReturnRun = 20 * time.Second
)

// location tracks which server this node is on, and its move to another.
type location struct {
	server string // Changes.Server; "" if the node makes no probes

	left     string  // the server before it, or ""
	leftAt   Instant // when server last changed
	returnAt Instant // when the node may return to left; zero unless the last answer came from there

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
	l.server, l.left, l.leftAt, l.returnAt = server, left, now, 0
	return true
}

// mayMoveTo records that a probe has found another primary, and reports whether the node may go there.
func (l *location) mayMoveTo(server string, now Instant) bool {
	if server != l.left || server == "" {
		return true
	}
	if l.returnAt == 0 {
		l.returnAt = max(l.leftAt.Add(minAway), now.Add(minReturnRun))
	}
	l.doubtUntil = now.Add(minReturnRun)
	return now >= l.returnAt
}

// confirm records that a probe has reached the present server.
func (l *location) confirm() { l.returnAt = 0 }

func (l *location) beginMove(switchAt Instant) { l.isMoving, l.switchAt = true, switchAt }

func (l *location) noteSwitch() { l.switchAt = 0 }

package leasing

import (
	"cmp"
	"time"
)

// staleTime is how long the server's name may still resolve to the former primary after a fail-over.
const staleTime = time.Minute

// location tracks which server this node is on, and its move to another.
type location struct {
	server string // Changes.Server; "" if the node makes no probes

	left      string  // the latest server that seems to have been replaced, or ""
	arrivedAt Instant // when server last changed
	strayedAt Instant // since when probes have reached only what seems to be a former primary; or zero

	doubtUntil Instant // until then the node probes often, because its logins have led to both servers

	// A move has two steps. The node announces it in a renewal, so that the other nodes follow. When that renewal is
	// confirmed, or at switchAt, the driver switches connections. The move ends with the next snapshot.
	isMoving bool
	switchAt Instant // zero once the driver has been told
}

// arrival says where a snapshot has come from.
type arrival int

const (
	sameServer arrival = iota
	otherServer
	formerPrimary // a reconnect has led back to the server that this node has just left
)

// noteSnapshot records the server of a snapshot. ownBeat is the Beat of this node's latest renewal on that server,
// and newestBeat is the Beat of any node's latest renewal there.
func (l *location) noteSnapshot(server string, ownBeat, newestBeat uint64, clock clock) arrival {
	hasSwitched := l.endMove(server, clock.now)
	if server == l.server {
		return sameServer
	}

	hadServer := l.server != ""
	isBack := hadServer && server != "" && server == l.left
	isEarlyReconnect := hadServer && !hasSwitched && clock.now.Sub(l.arrivedAt) < staleTime

	// Replication brings a real primary the renewals that were sent since this node's last arrival. A Beat within
	// watchPause of that arrival proves nothing, because it may have been sent before the arrival.
	settledAt := clock.timeOfDayAt(l.arrivedAt.Add(watchPause)).UnixMilli()
	lacksOwnRenewals, lacksAllRenewals := int64(ownBeat) < settledAt, int64(newestBeat) < settledAt

	// If a stale name may have led here, the previous server may still be the primary. Do not record it as
	// replaced, so that the node is free to return.
	if mayBeStale := isBack || isEarlyReconnect && lacksAllRenewals; mayBeStale {
		l.doubtUntil = clock.now.Add(failOverTime)
	} else {
		l.left = l.server
	}
	l.server, l.arrivedAt, l.strayedAt = server, clock.now, 0

	if isBack && isEarlyReconnect && lacksOwnRenewals {
		return formerPrimary
	}
	return otherServer
}

// endMove ends the move, if any, unless the node is still waiting on its present server for the switch. It reports
// whether the snapshot follows a switch. Any other snapshot comes from a reconnect.
func (l *location) endMove(server string, now Instant) (hasSwitched bool) {
	isSwitchPending := l.switchAt != 0
	hasSwitched = l.isMoving && !isSwitchPending
	l.isMoving = isSwitchPending
	if isSwitchPending && server != l.server {
		// A reconnect has reached another server first. Withdraw the announcement, or the nodes on that server
		// would think that this node is leaving them. The switch then has no announcement to wait for.
		l.isMoving, l.switchAt = false, now
	}
	return hasSwitched
}

// mayMoveTo records that a probe has found another writable server, and reports whether the node may move
// there. newestBeat is the Beat of the latest renewal that is stored on that server, or zero if it is empty.
//
// The server may be a new primary, or a former primary to which a stale name has led. A new primary has
// stored a renewal since this node came to its present server, either by replication or because nodes already
// work there. A former primary has not. So the node moves to a server without such a renewal only after its
// probes have led there for staleTime.
//
// No child runs on an empty server, and the name may point there by mistake. So the node moves there only if
// its own server is failing. Otherwise it keeps probing, to notice a node that starts there.
func (l *location) mayMoveTo(server string, newestBeat uint64, isInOutage bool, clock clock) bool {
	if newestBeat == 0 {
		l.doubtUntil = clock.now.Add(failOverTime)
		return isInOutage
	}
	since := l.arrivedAt
	if server == l.left {
		since = since.Add(staleTime) // other nodes may have kept renewing there after this node left
	}
	if int64(newestBeat) >= clock.timeOfDayAt(since).UnixMilli() {
		return true
	}
	l.strayedAt, l.doubtUntil = cmp.Or(l.strayedAt, clock.now), clock.now.Add(failOverTime)
	return clock.now.Sub(l.strayedAt) >= staleTime
}

// confirm records that a probe has reached the present server.
func (l *location) confirm() { l.strayedAt = 0 }

func (l *location) beginMove(switchAt Instant) { l.isMoving, l.switchAt = true, switchAt }

func (l *location) noteSwitch() { l.switchAt = 0 }

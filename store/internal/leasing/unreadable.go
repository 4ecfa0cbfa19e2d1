package leasing

// repair is the rule Unreadable. A record that cannot be parsed never means that the id is free: a
// later release may have written it, for a holder that is alive. So the record is replaced only when
// nobody can hold a lease by it.
func (n *Node) repair(id *idState, notBefore Instant) Instant {
	if isNewerFormat(id.unreadable) {
		return Never
	}

	// A holder of this format restores its record at once, and stops its child within a TTL if
	// it cannot. Only a node that is named, or that has a newer format, may go on beyond that.
	if id.holder != n.own.current && !isGone(id.holder) {
		return Never
	}
	if n.sessions.hasNewerFormat(n.now) {
		return n.now.Add(n.config.TTL) // no event reports that such a node has gone silent
	}

	notBefore = max(notBefore, id.changedAt.Add(n.sessions.longestTTL()))
	return n.writeID(id, writeAt(n.contender().turnFor(id, notBefore), n.holding().vacated(id)))
}

// hasNewerFormat reports whether a node with a newer format is renewing its session.
func (t *sessionTable) hasNewerFormat(now Instant) bool {
	for _, s := range t.byKey {
		if isNewerFormat(s.unreadable) && now < s.changedAt.Add(t.timeout(s)) {
			return true
		}
	}
	return false
}

// reportWait tells the driver, once, why an id that is wanted here has to wait.
func (n *Node) reportWait(id *idState) {
	if !id.isWaiting() || id.waitReported {
		return
	}

	switch {
	case id.unreadable != nil:
		n.ready.Unreadable = append(n.ready.Unreadable, Unreadable{Key: id.key, Err: id.unreadable})
	case id.pausedUntil > max(n.now, n.pause.until) && isGone(id.holder):
		n.ready.Paused = append(n.ready.Paused, Pause{ID: id.name, Until: id.pausedUntil})
	default:
		return
	}
	id.noteWaitReported()
}

func (id *idState) noteWaitReported() { id.waitReported = true }

package leasing

// HandleChanges applies the records that the watch has reported. If they reveal that the server has lost
// writes, it begins a roll call.
func (n *Node) HandleChanges(changes Changes) {
	n.watch.noteEvent(n.now, n.pace.firstWatchTimeout())

	records := changes.Records
	lostWrites := changes.Forgot
	if changes.All {
		records = withMissing(records, &n.sessions, n.ids)
	}
	if changes.All || n.watch.delay > 0 { // a polling watch reports a restored backup as ordinary changes
		lostWrites = lostWrites || revealLostWrites(records, changes.All, &n.sessions, n.ids)
	}
	if lostWrites {
		n.pause.beginRollCall(&n.sessions, n.now)
	}

	// Apply sessions before ids, because their TTLs determine how long rule Doubt pauses an id. Records with
	// an unknown key prefix belong to other releases and are ignored.
	for _, r := range records {
		if r.isSession() {
			n.handleSessionChange(n.sessions.get(r.key, n.now), r)
		}
	}
	n.sessions.updateTotals(n.pause.rollCall != nil, n.now)
	for _, r := range records {
		if r.isID() {
			n.handleIDChange(n.ids.get(r.key, n.now), r, lostWrites)
		}
		if r.isCheckpoint() {
			n.handleCheckpointChange(r)
		}
	}

	if changes.All {
		n.handleWatchStart(changes)
	}
	if lostWrites {
		n.pace.noteNewServer()
		n.pauseForRollCall()
	}
}

// HandleWatchError tells the node that the watch has failed.
func (n *Node) HandleWatchError() {
	n.recovery.noteFailure(n.now)
	if n.IsResting() {
		n.watch.useMaxTimeout() // rule Patience: the whole crowd is about to reconnect, so the server will be slow
	}
}

func (n *Node) handleSessionChange(s *session, r Record) {
	if r.revision == s.revision {
		return
	}
	if n.sessions.confirmsExpiry(s, r) {
		n.ready.Expired = append(n.ready.Expired, Expiry{Node: r.session.Node, Dead: s.defunct, SilentFor: n.now.Sub(s.changedAt)})
	}
	if isNewerFormat(r.unreadable) && !isNewerFormat(s.unreadable) {
		n.ready.Unreadable = append(n.ready.Unreadable, Unreadable{Key: s.key, Release: r.session.Release, Err: r.unreadable})
	}

	before, isOwn := *s, s == n.own.current
	n.sessions.apply(s, r, n.watch.synced, n.now)

	if s.Ended != before.Ended || s.RollCall.Until != before.RollCall.Until || s.announcesRest() != before.announcesRest() {
		n.agenda.markNaming(s)
	}
	if s.Ended != before.Ended || s.Delay != before.Delay {
		n.agenda.markScheduled()
	}
	if isOwn && before.revision == "" { // updateRecord was waiting for this node's session to be stored
		n.agenda.markAll(n.ids)
	}
	if s.isLive() != before.isLive() {
		n.spreading.noteNodesChanged(n.now)
	}
	if s.liveNode() != before.liveNode() || s.RollCall.Awaits != before.RollCall.Awaits {
		n.ready.PeersChanged = true
	}

	answer := n.pause.observe(s, before.sessionValue, isOwn, n.now)
	n.tokenFloor = max(n.tokenFloor, answer)
	switch {
	case isOwn:
		n.confirmRenewal(s.Beat)
	case s.Beat > before.Beat:
		n.noteRenewalOfOther()
	}
}

// confirmRenewal is called when the watch reports this node's session. If beat identifies an unconfirmed
// renewal, that renewal now extends the leases (rule Valid).
func (n *Node) confirmRenewal(beat uint64) {
	latency, ok := n.validity.confirm(beat, n.now)
	if !ok {
		return
	}
	n.pace.noteRenewal(latency)
	n.recovery.noteRenewal(n.now)
	n.agenda.noteRenewal()
	n.ready.Renewed = true

	if n.own.current.announcesRest() {
		n.validity.forgetSent() // a retry that can no longer succeed would look overdue for the whole rest
	}
	if !n.recovery.isRecent(n.now) { // do not sweep soon after an outage: most silent nodes are about to renew
		n.sessions.requestSweep()
	}
}

// handleIDChange applies the reported record of an id. lostWrites is true if the same report revealed that
// the server may have lost writes.
func (n *Node) handleIDChange(id *idState, r Record, lostWrites bool) {
	if r.revision == id.revision {
		return
	}
	if concernsSpread(id.idValue, r.id) {
		n.spreading.noteChange(n.now)
	}
	id.doubt(&r.id, lostWrites, n.now.Add(n.sessions.longestTTL()))
	id.apply(r, &n.sessions, n.watch.synced, n.now)
	n.agenda.mark(id)
}

func (n *Node) handleCheckpointChange(r Record) {
	key, slot := parseCheckpointKey(r.key)
	id := n.ids.get(key, n.now)
	if c := id.checkpoint(slot, n.now); r.revision != c.revision {
		c.apply(r, n.HasSession(), n.now)
		n.agenda.mark(id)
	}
}

func (n *Node) handleWatchStart(changes Changes) {
	n.watch.noteStart(n.now, changes.Delay, changes.Process)
	n.tokenFloor = max(n.tokenFloor, changes.TokenFloor)
	n.pause.extend(n.watchPauseEnd())
	n.own.retryBy(n.now) // the server is reachable again, so retry an unconfirmed renewal now
	n.agenda.markAll(n.ids)
}

// watchPauseEnd returns the end of a pause that begins now (rule Pause). The pause is long enough for any
// holder, even a holder that polls, to notice that its record is missing and to restore it.
func (n *Node) watchPauseEnd() Instant {
	return n.now.Add(watchPause + max(n.watch.delay, n.sessions.longestDelay()))
}

func (n *Node) pauseForRollCall() {
	n.pause.awaitAnswers(&n.sessions, n.now)
	n.ready.Paused = append(n.ready.Paused, Pause{Until: n.pause.until})
	n.agenda.markAll(n.ids)
}

// finishRollCall ends this node's roll call once all nodes have answered or the roll call has timed out. It
// returns when to check again.
func (n *Node) finishRollCall() Instant {
	switch call := n.pause.rollCall; {
	case call == nil:
		return Never
	case n.now >= call.until:
		n.pause.endRollCall(n.pause.until)
	case len(call.awaited) == 0:
		n.pause.endRollCall(n.watchPauseEnd())
		n.agenda.markAll(n.ids)
	default:
		return call.until
	}
	n.ready.Resumed = true
	return Never
}

// checkWatch asks the driver to restart the watch if it has been silent for too long. It returns when to
// check again.
func (n *Node) checkWatch() (next Instant) {
	since, awaits := n.validity.awaitsRenewal()

	// Rule Patience. A resting node does not open a spare connection, so on PostgreSQL a slow renewal also
	// blocks its watch.
	if awaits && n.IsResting() {
		n.watch.useMaxTimeout()
	}
	if !awaits || n.own.current.revision == "" {
		since = Never
	}
	next, n.ready.WatchTimedOut = n.watch.check(since, n.now)

	// A timeout counts as a failed request only before the first snapshot. Later, the watch may simply have
	// had no changes to report.
	if n.ready.WatchTimedOut > 0 && !n.watch.synced {
		n.recovery.noteFailure(n.now)
	}
	return next
}

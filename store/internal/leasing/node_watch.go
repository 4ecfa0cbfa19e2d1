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

	// Look for records that are older than this node remembers. They can appear in a snapshot, and in any
	// report of a polling watch, which reports a restored backup as ordinary changes.
	if changes.All || n.watch.delay > 0 {
		lostWrites = lostWrites || revealLostWrites(records, changes.All, &n.sessions, n.ids)
	}
	if lostWrites {
		n.pause.beginRollCall(&n.sessions, n.now)
	}

	// Apply sessions before ids, because the sessions' TTLs determine how long rule Doubt pauses an id.
	// Records with an unknown key prefix belong to other releases and are ignored.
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
		// The whole crowd is probably about to reconnect, which will make the server slow. So give the next
		// watch more time (rule Patience).
		n.watch.useMaxTimeout()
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

	// Most writes of ids wait until this node's session is stored (see updateRecord), so decide all ids
	// again.
	if isOwn && before.revision == "" {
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

// confirmRenewal is called when the watch reports this node's session, with the sessionValue.Beat of the
// reported record. If that beat belongs to an unconfirmed renewal, the renewal now extends the leases (rule
// Valid).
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
		// Stop waiting for retries of this renewal, which can no longer succeed. They would otherwise look
		// overdue until the next renewal, and a resting node renews rarely.
		n.validity.forgetSent()
	}

	// Request a check for sessions to expire or delete (see takeSweep), but not soon after an outage. At that
	// time, most silent nodes are alive and about to renew.
	if !n.recovery.isRecent(n.now) {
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

	// Give the watch more time while a resting node waits for a renewal (rule Patience). Such a node does not
	// open a spare connection, so on PostgreSQL a slow renewal also blocks the watch.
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

package leasing

// HandleChanges applies what the watch has reported.
func (n *Node) HandleChanges(changes Changes) {
	n.watch.noteEvent(n.now, n.pace.firstWatchTimeout())

	records := changes.Records
	lostWrites := changes.Forgot
	if changes.All {
		records = withMissing(records, &n.sessions, n.ids)
	}
	if changes.All || n.watch.delay > 0 { // a watch that polls reports a restore as ordinary changes
		lostWrites = lostWrites || revealLostWrites(records, changes.All, &n.sessions, n.ids)
	}
	if lostWrites {
		n.pause.beginRollCall(&n.sessions, n.now)
	}

	// Sessions come first: their TTLs decide how long an id is paused. Records under other
	// prefixes belong to other releases.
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

// HandleWatchError reports that the watch has failed.
func (n *Node) HandleWatchError() {
	n.recovery.noteFailure(n.now)
	if n.IsResting() {
		n.watch.useMaxTimeout() // all nodes are about to log in at once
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
	if isOwn && before.revision == "" { // no id is taken until the session is stored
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

// confirmRenewal is called when the watch has reported the session of this node.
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
		n.validity.forgetSent() // otherwise a repeated renewal would look overdue for the whole rest
	}
	if !n.recovery.isRecent(n.now) { // after an outage, most silent nodes are about to renew
		n.sessions.requestSweep()
	}
}

// handleIDChange applies the record of an id. lostWrites says that it comes with a loss of writes.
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
	n.own.retryBy(n.now) // the server is back
	n.agenda.markAll(n.ids)
}

// watchPauseEnd is the rule Pause. It returns by when every holder can have noticed that its record
// is missing now, and restored it.
func (n *Node) watchPauseEnd() Instant {
	return n.now.Add(watchPause + max(n.watch.delay, n.sessions.longestDelay()))
}

func (n *Node) pauseForRollCall() {
	n.pause.awaitAnswers(&n.sessions, n.now)
	n.ready.Paused = append(n.ready.Paused, Pause{Until: n.pause.until})
	n.agenda.markAll(n.ids)
}

// finishRollCall ends the roll call when all have answered or its time is up. It returns when to
// look again.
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

// checkWatch has a silent watch replaced, and returns when to check again.
func (n *Node) checkWatch() (next Instant) {
	since, awaits := n.validity.awaitsRenewal()
	if awaits && n.IsResting() { // on PostgreSQL, a watch is silent while its connection waits to write
		n.watch.useMaxTimeout()
	}
	if !awaits || n.own.current.revision == "" {
		since = Never
	}
	next, n.ready.WatchTimedOut = n.watch.check(since, n.now)
	if n.ready.WatchTimedOut > 0 && !n.watch.synced { // a watch that has reported all records may only be idle
		n.recovery.noteFailure(n.now)
	}
	return next
}

package leasing

import (
	"slices"
	"time"
)

// Changes is what the watch has reported: see store.Changes.
type Changes struct {
	All     bool
	Forgot  bool
	Records []Record

	// These are read only together with All.
	Delay      time.Duration
	Process    string // store.DeathProver.Process
	TokenFloor uint64 // store.TokenFloor
}

// HandleChanges applies what the watch has reported.
func (n *Node) HandleChanges(changes Changes) {
	n.watch.noteEvent(n.now, n.pace.firstWatchTimeout())

	records := changes.Records
	forgot := changes.Forgot
	if changes.All {
		records = withMissing(records, &n.sessions, n.ids)
	}
	if changes.All || n.watch.delay > 0 { // a watch that polls reports a restore as ordinary changes
		forgot = forgot || showLostWrites(records, changes.All, &n.sessions, n.ids)
	}
	if forgot {
		n.pause.beginRollCall(&n.sessions, n.now)
	}

	// Sessions come first: their TTLs decide how long an id is paused. Records under other
	// prefixes belong to other releases.
	for _, r := range records {
		if r.isSession() {
			n.handleSessionChange(n.sessions.get(r.key, n.now), r)
		}
	}
	n.sessions.updateLongestTTL(n.now)
	for _, r := range records {
		if r.isID() {
			n.handleIDChange(n.ids.get(r.key, n.now), r, forgot)
		}
		if r.isCheckpoint() {
			n.handleCheckpointChange(r)
		}
	}

	if changes.All {
		n.handleWatchStart(changes)
	}
	if forgot {
		n.pauseForRollCall()
	}
}

func (n *Node) handleWatchStart(changes Changes) {
	n.watch.noteStart(n.now, changes.Delay, changes.Process)
	n.tokenFloor = max(n.tokenFloor, changes.TokenFloor)
	n.pause.extend(n.watchPauseEnd())
	n.own.retryBy(n.now) // the server is back
	n.agenda.markAll(n.ids)
}

// showLostWrites reports whether records show that the server has gone back in time. Among ordinary
// changes only sessions count: an id may have been set back by hand, and then its holder restores it.
func showLostWrites(records []Record, all bool, sessions *sessionTable, ids idTable) bool {
	return slices.ContainsFunc(records, func(r Record) bool {
		isNodesSession := r.isSession() && r.session.Node != "" // a session that the rule Missing has created has no node
		return (all || isNodesSession) && r.isOutdated(sessions, ids)
	})
}

// isOutdated reports whether a record is older than the one that this node knows: the server
// has lost writes, as after a restore from a backup.
func (r Record) isOutdated(sessions *sessionTable, ids idTable) bool {
	if r.revision == "" || r.unreadable != nil { // perhaps deleted or edited, and not lost
		return false
	}
	if s := sessions.byKey[r.key]; s != nil {
		// A store may keep the beat of a live session elsewhere, and so lose it when the session ends.
		return r.session.Beat != 0 && r.session.Beat < s.Beat
	}
	id := ids[r.key]
	return id != nil && r.id.Token < id.Token
}

// withMissing adds the records that this node knows and that are not stored any more.
func withMissing(records []Record, sessions *sessionTable, ids idTable) []Record {
	present := make(map[string]bool, len(records))
	for _, r := range records {
		present[r.key] = true
	}
	for key := range sessions.byKey {
		if !present[key] {
			records = append(records, Record{key: key})
		}
	}
	for key, id := range ids {
		if !present[key] {
			records = append(records, Record{key: key})
		}
		for _, c := range id.checkpoints {
			if c != nil && !present[c.key] {
				records = append(records, Record{key: c.key})
			}
		}
	}
	return records
}

// watch is the state of the driver's watch. A connection can die without an error, so a watch that
// stays silent is replaced.
type watch struct {
	ttl time.Duration

	synced  bool          // some watch has reported all records; until then the node decides nothing
	delay   time.Duration // Changes.Delay
	process string        // Changes.Process

	startedAt   Instant
	lastEventAt Instant
	timeout     time.Duration // how long it may take to report a renewal; at most the TTL
}

func newWatch(ttl time.Duration, now Instant) watch {
	return watch{ttl: ttl, lastEventAt: now, timeout: idleWatchTimeout(ttl)}
}

// noteStart notes that a new watch has reported all records.
func (w *watch) noteStart(now Instant, delay time.Duration, process string) {
	w.synced = true
	w.startedAt, w.delay, w.process = now, delay, process
}

// noteEvent notes that the watch works, and resets its timeout.
func (w *watch) noteEvent(now Instant, timeout time.Duration) {
	w.lastEventAt, w.timeout = now, timeout
}

// check returns when to check again, and the timeout that the watch has exceeded, or zero.
// awaitingSince is since when it should have reported a renewal, or Never.
func (w *watch) check(awaitingSince, now Instant) (next Instant, exceeded time.Duration) {
	timeout := max(w.timeout, idleWatchTimeout(w.ttl))
	deadline := w.lastEventAt.Add(timeout)

	// Changes by other nodes do not show that this node's renewals arrive.
	if awaitingSince != Never {
		if at := max(awaitingSince, w.startedAt).Add(w.timeout); at < deadline {
			timeout, deadline = w.timeout, at
		}
	}
	if now < deadline {
		return deadline, 0
	}

	// The server may be too busy to start a watch in time, so the next watch gets longer.
	w.timeout = min(2*timeout, w.ttl)
	w.startedAt, w.lastEventAt = now, now
	return now.Add(w.timeout), timeout
}

// checkWatch has a silent watch replaced, and returns when to check again.
func (n *Node) checkWatch() (next Instant) {
	since, awaits := n.validity.awaitsRenewal()
	if !awaits || n.own.current.revision == "" {
		since = Never
	}
	next, n.ready.WatchTimedOut = n.watch.check(since, n.now)
	return next
}

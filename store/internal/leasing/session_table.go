package leasing

import (
	"cmp"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
)

// sessionTable has the sessions of all nodes, including this node's.
type sessionTable struct {
	config Config

	// byKey also has the sessions that an id names and the server lacks. So the holder and the heir of
	// an id are always in the table, and sessions can be compared as pointers.
	byKey  map[string]*session
	sorted []*session // the same sessions, in the order of their keys

	// urgent has the sessions for which isUrgent is true. However many nodes there are, they are few,
	// unless many nodes hold ids.
	urgent map[string]*session

	census census
	ttls   ttlTracker

	nodes        int // the size of the cluster: see updateTotals
	crowd        crowd
	isSweepDue   bool // see takeSweep
	turnsChanged bool // in a crowd, since the last takeTurnsChanged
	wasResting   bool // this node, at that call
}

func newSessionTable(config Config) sessionTable {
	return sessionTable{
		config: config,
		byKey:  map[string]*session{},
		urgent: map[string]*session{},
		census: newCensus(config.Name),
		ttls:   newTTLTracker(config.TTL),
	}
}

// get returns the session of a key. An unknown session is added, as it may be alive.
func (t *sessionTable) get(key string, now Instant) *session {
	s := t.byKey[key]
	if s == nil {
		s = &session{stored: newStored(key, now), namedBy: map[*idState]struct{}{}}
		t.byKey[key] = s
		t.sorted = slices.Insert(t.sorted, t.position(key), s)
		t.updateUrgent(s)
	}
	return s
}

// position returns the index of a key in sorted.
func (t *sessionTable) position(key string) int {
	i, _ := slices.BinarySearchFunc(t.sorted, key, func(s *session, key string) int { return cmp.Compare(s.key, key) })
	return i
}

// updateUrgent is called after any change that isUrgent depends on. It ignores nil.
func (t *sessionTable) updateUrgent(sessions ...*session) {
	for _, s := range sessions {
		if s == nil || s.isUrgent() == (t.urgent[s.key] != nil) {
			continue
		}
		if s.isUrgent() {
			t.urgent[s.key] = s
		} else {
			delete(t.urgent, s.key)
		}
		t.turnsChanged = t.turnsChanged || t.crowd.exists()
	}
}

// relevant returns the sessions that a node may look at for each event: all, or in a crowd the urgent ones.
func (t *sessionTable) relevant() map[string]*session {
	if t.crowd.exists() {
		return t.urgent
	}
	return t.byKey
}

// requestSweep has the next takeSweep return the sessions.
func (t *sessionTable) requestSweep() { t.isSweepDue = true }

// takeSweep returns the sessions that relevant omits, if a sweep is due. Only a sweep expires and deletes
// them, so that few nodes try to write each. Each node begins with the sessions after its own.
func (t *sessionTable) takeSweep(self *session) []*session {
	isDue := t.isSweepDue && t.crowd.exists()
	if t.isSweepDue = false; !isDue {
		return nil
	}
	own := t.position(self.key)
	return slices.DeleteFunc(slices.Concat(t.sorted[own+1:], t.sorted[:own]), (*session).isUrgent)
}

// takeTurnsChanged reports whether a turn may have become shorter since the last call, because the crowd
// has changed or this node has woken.
func (t *sessionTable) takeTurnsChanged(isResting bool) bool {
	changed := t.turnsChanged || isResting != t.wasResting
	t.turnsChanged, t.wasResting = false, isResting
	return changed
}

// getOrNil is like get, for a key from the record of an id. It returns nil for "", which means nobody.
func (t *sessionTable) getOrNil(key string, now Instant) *session {
	if key == "" {
		return nil
	}
	return t.get(key, now)
}

// apply updates a session from its record. synced is false for the first records that this node reads.
func (t *sessionTable) apply(s *session, r Record, synced bool, now Instant) {
	t.ttls.noteChange(s.sessionValue, r.session, now)
	t.census.noteChange(s.sessionValue, r.session)
	s.endedBeforeSync = r.session.Ended && !synced
	s.seenRenewed = synced
	s.update(r, now)
	s.sessionValue = r.session
	s.proofFailed = false
	t.updateUrgent(s)
}

// forgetDeleted drops the sessions that are no longer on record, and reports whether there were any.
func (t *sessionTable) forgetDeleted(self *session, now Instant) (found bool) {
	for _, s := range t.urgent {
		if s != self && !s.isOnRecord() && !s.isBeingWritten(now) {
			i := t.position(s.key)
			t.sorted = slices.Delete(t.sorted, i, i+1)
			delete(t.byKey, s.key)
			delete(t.urgent, s.key)
			found = true
		}
	}
	return found
}

// markDefunct notes that no child runs under a session any more.
func (t *sessionTable) markDefunct(s *session) {
	s.defunct = true
	t.updateUrgent(s)
}

func (t *sessionTable) noteProof(process string, proved bool, at time.Time) {
	for _, s := range t.byKey {
		if s.Process == process {
			s.noteProof(proved, at)
			t.updateUrgent(s)
		}
	}
}

// noteDeath schedules the end of a dead node's sessions: see Node.HandleNodeDeath.
func (t *sessionTable) noteDeath(node string, death Death, ahead int, self *session, now Instant) {
	for _, s := range t.byKey {
		switch {
		case s.liveNode() != node:
		case s.hasHeir(self):
			s.noteDeath(death, now)
		default:
			s.noteDeath(death, now.Add(min(time.Duration(ahead)*turnTime, maxTurnWait)))
		}
		t.updateUrgent(s)
	}
}

// updateTotals is called after each batch of records was applied. During a roll call the cluster does
// not shrink, because the server may have lost the sessions of a crowd that is about to answer.
func (t *sessionTable) updateTotals(inRollCall bool, now Instant) {
	t.ttls.update(now)
	if !inRollCall || t.census.nodes() > t.nodes {
		t.nodes = t.census.nodes()
	}

	var next crowd
	if t.nodes > t.config.CrowdSize && t.census.withoutRest == 0 {
		next = crowd{nodes: t.nodes, limit: t.config.CrowdSize, ttl: t.config.TTL}
	}
	t.turnsChanged = t.turnsChanged || next != t.crowd
	t.crowd = next
}

// longestTTL returns for how long an unknown node may hold a lease.
func (t *sessionTable) longestTTL() time.Duration { return t.ttls.longest }

// timeout returns how long a session may go without a renewal: its own TTL, or the longest TTL if
// its own is unknown.
func (t *sessionTable) timeout(s *session) time.Duration {
	if ttl := ttlOf(s.sessionValue); ttl > 0 {
		return ttl
	}
	return t.longestTTL()
}

// longestDelay returns how long the slowest watch of a live session may take to notice a change.
func (t *sessionTable) longestDelay() (delay time.Duration) {
	for _, s := range t.byKey {
		if !s.Ended {
			delay = max(delay, delayOf(s))
		}
	}
	return delay
}

// turn returns how long this node lets others write a record first. To avoid conflicts the heir
// goes first, then the others, in an order that differs for each record and token.
func (t *sessionTable) turn(s *stored, self, heir *session, token uint64) time.Duration {
	if heir == self {
		return 0
	}

	draw := func(other *session) uint64 { return mix(s.hash ^ other.hash ^ token) }
	own := draw(self)
	var wait time.Duration
	for _, other := range t.relevant() {
		if !other.Ended && (other == heir || draw(other) < own) {
			if wait += turnTime; wait >= maxTurnWait {
				break
			}
		}
	}
	if !isGone(heir) { // an heir that polls learns of its turn later
		wait += delayOf(heir)
	}
	return wait
}

// isResponsive reports whether a session is renewed on time. A node that has missed a renewal may
// be dead.
func (t *sessionTable) isResponsive(s *session, now Instant) bool {
	return !isGone(s) && now < s.silentFrom(s.changedAt).Add(t.timeout(s)/2)
}

// confirmsExpiry reports whether r shows that this node has ended the session s of another node,
// which has not begun a new session since.
func (t *sessionTable) confirmsExpiry(s *session, r Record) bool {
	endsNow := !s.Ended && r.session.Ended
	wasWrittenHere := s.retryAt != 0
	if !endsNow || !wasWrittenHere || s.Node == t.config.Name {
		return false
	}
	for _, other := range t.byKey {
		if other != s && other.Node == s.Node && !other.Ended {
			return false
		}
	}
	return true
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

func (t *sessionTable) hasEnded(node string) bool {
	for _, s := range t.byKey {
		if s.Ended && s.Node == node {
			return true
		}
	}
	return false
}

// latestOf returns the newest live session of the named node that is being renewed, or nil. It skips
// the holder's node, which may have a second session after an outage.
func (t *sessionTable) latestOf(name string, holder *session, isRenewing func(*session) bool) (latest *session) {
	for _, s := range t.byKey {
		if s.Node == holder.Node || !s.isLive() || !isRenewing(s) || !nodename.Is(s.Node, name) {
			continue
		}
		if latest == nil || s.Since.After(latest.Since) {
			latest = s
		}
	}
	return latest
}

func (t *sessionTable) members() []highlander.Member {
	var members []highlander.Member
	for _, s := range t.byKey {
		if s.Node != "" && s.isLive() {
			members = append(members, s.member())
		}
	}
	return sortedByName(members)
}

func sortedByName(members []highlander.Member) []highlander.Member {
	slices.SortFunc(members, func(a, b highlander.Member) int { return cmp.Compare(a.Node, b.Node) })
	return members
}

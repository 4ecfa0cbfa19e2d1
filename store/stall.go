package store

import (
	"slices"
	"strings"
	"sync"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/store/internal/leasing"
)

// lockRecoveryTime is how long after a lock the holders may still be silent, as they log in to a busy server.
const lockRecoveryTime = time.Minute

// fastWrite is less than a round trip to a server whose distance makes a login slow.
const fastWrite = 100 * time.Millisecond

const (
	// A write that takes slowWrite shows a stall in which another node may have timed out.
	slowWrite = 500 * time.Millisecond

	// failOverTime is how long after a stall a fail-over can still be its consequence. A long TTL extends
	// that time, because a node is missed later.
	failOverTime = time.Minute
)

// stalls tells the store when its connection may lead to a former primary. Only the goroutine of loop changes it.
type stalls struct {
	ttl time.Duration

	hasTimedOut bool      // since the last confirmed renewal
	slowAt      time.Time // when a slow write or a stall last ended
	silentAt    time.Time // when the holders were last overdue, which makes resting nodes log in
	lockedAt    time.Time // when the watch last found the records locked

	mu   sync.Mutex
	last hooks.Stall
}

func (s *stalls) load() hooks.Stall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

func (s *stalls) report() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last.At = time.Now()
}

// noteWatchTimeout reports a stall. If the store polls a server that cannot commit, none of its reads is late.
func (s *stalls) noteWatchTimeout() {
	s.hasTimedOut = true
	s.report()
}

// noteError records a time-out of which the store knows already.
func (s *stalls) noteError(err error) {
	s.hasTimedOut = s.hasTimedOut || isTimeout(err) || servererr.CauseOf(err).IsReachable()
}

// noteWatchError records a lock that blocks reads. It explains why the holders are silent, so a crowd need not
// log in to look for them.
func (s *stalls) noteWatchError(err error) {
	if servererr.CauseOf(err) == servererr.Locked {
		s.lockedAt = time.Now()
	}
}

// noteSlowWrite records a slow write of this node or of a holder.
func (s *stalls) noteSlowWrite() { s.slowAt = time.Now() }

func (s *stalls) noteWrite(took time.Duration, err error) {
	if took >= slowWrite {
		s.noteSlowWrite()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last.AreWritesFast = err == nil && took < fastWrite
}

// noteRenewal reports the end of a stall. A server that cannot commit accepts logins at once, so the store's
// latest login may be older than a fail-over, although it was prompt.
func (s *stalls) noteRenewal() {
	if s.hasTimedOut {
		s.hasTimedOut, s.slowAt = false, time.Now()
		s.report()
	}
}

// checkFailOver decides whether to look for a new primary although the connection works (rule Stay together). If
// a fail-over came between two nodes' logins after a stall, one of them is on the new primary and is missed here.
//
// A resting node would be missed only after it has taken over there. So a holder also looks while the logins of
// resting nodes may be under way. It does not look after every stall: it would leave behind the nodes whose DNS cache
// still has the old address.
//
// The check reads all sessions, so it normally runs only before a session is written. It must not wait for the
// confirmation: a store that listens acts only at each report, which for a lone standby is every quarter of a TTL.
func (s *stalls) checkFailOver(node *leasing.Node, writes []leasing.Record) {
	isSession := func(r leasing.Record) bool { return strings.HasPrefix(r.Key(), SessionPrefix) }
	if !s.last.SuspectsFailOver && !slices.ContainsFunc(writes, isSession) {
		return
	}
	missesPeer := time.Since(s.slowAt) < max(failOverTime, 2*s.ttl) && !node.IsResting() && node.IsPeerMissing()
	mayMissPeer := time.Since(s.silentAt) < s.ttl && node.IsHolding() && node.IsPeerResting()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last.SuspectsFailOver = missesPeer || mayMissPeer
}

// checkHolders reports a stall when a resting node no longer sees the holders renew. Its own time-outs are so
// long that it can miss a stall which has made the holders leave.
func (s *stalls) checkHolders(node *leasing.Node) {
	areSilent, areOverdue := node.HoldersSilence()
	areSilent = areSilent && time.Since(s.lockedAt) > lockRecoveryTime
	if areSilent && areOverdue {
		s.silentAt, s.slowAt = time.Now(), time.Now()
		if node.IsResting() && !s.last.AreHoldersSilent {
			s.report()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last.AreHoldersSilent = areSilent
}

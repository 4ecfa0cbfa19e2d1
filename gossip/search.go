package gossip

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/retry"
)

const (
	searchEvery  = 250 * time.Millisecond // how long a starting node pauses between two rounds of the search
	missingEvery = 2 * time.Second        // the same for the coordinator while a node is missing
	quietEvery   = 30 * time.Second       // the same for others

	resolveWithin = 15 * time.Second // long enough to try several name servers, at 5 s each

	searchFor      = coordinator.MissFor // how long the search looks for a lost node
	searchForEnded = 10 * time.Minute    // the same, if its process has ended
)

// search looks for other nodes in rounds: at the seeds, which are the addresses in Config.Join, and
// where nodes were that this one has lost, as in a netsplit. With a range of ports, it also looks on
// its own host.
type search struct {
	c     *Cluster
	seeds []*seed       // Config.Join
	again chan struct{} // buffered; starts the next round after searchEvery

	mu   sync.Mutex
	lost []lostNode

	// With a range of ports.
	ownHost  seed
	referral seed              // from a sibling; it is visited while this node is apart
	foundAt  map[string]string // the name of a node in each range, by the first address of the range
	siblings map[string]string // by address, the names of siblings in other ranges that could not be joined yet
}

type seed struct {
	addr     string // host:port
	failed   bool   // at the last visit, one of its addresses led to no node
	reminder reminder
}

type lostNode struct {
	coordinator.Peer
	until time.Time // when the search gives it up
	ended bool      // its process had ended when it was lost
}

func newSearch(c *Cluster) *search {
	s := &search{
		c: c, ownHost: seed{addr: c.cfg.Bind}, again: make(chan struct{}, 1),
		foundAt: map[string]string{}, siblings: map[string]string{},
	}
	for _, addr := range c.cfg.Join {
		s.seeds = append(s.seeds, &seed{addr: addr})
	}
	return s
}

// run searches until Close.
func (s *search) run() {
	for s.c.ctx.Err() == nil {
		var seeds []result
		select {
		case seeds = <-s.startRound():
		case <-time.After(missingEvery):
		}
		s.mu.Lock()
		missing := len(s.lost) > 0 || !s.c.cfg.local && slices.ContainsFunc(seeds, func(r result) bool { return r.kind != found })
		s.mu.Unlock()
		pause := quietEvery
		if s.c.agent.state().coordinator.Name == s.c.name {
			switch {
			case seeds == nil: // something hangs: visit the others again
				continue
			case missing, s.c.isApart():
				pause = missingEvery
			}
		}
		select {
		case <-time.After(pause):
		case <-s.again:
			retry.Sleep(s.c.ctx, searchEvery) // after a short netsplit, each side should know its coordinator before they merge
		case <-s.c.ctx.Done():
		}
	}
}

// startRound starts a round, whose result comes when all visits have ended.
func (s *search) startRound() <-chan []result {
	round := make(chan []result, 1)
	s.c.running.Go(func() { round <- s.round() })
	return round
}

// round looks for nodes everywhere at once, and joins them. It returns what was at the seeds.
func (s *search) round() []result {
	s.mu.Lock()
	lost := slices.Clone(s.lost)
	maps.DeleteFunc(s.foundAt, func(_, name string) bool { return !s.c.isMember(name) })
	s.mu.Unlock()

	var visits sync.WaitGroup
	visits.Go(s.visitOwnHost)
	for _, n := range lost {
		visits.Go(func() {
			if time.Now().After(n.until) || s.c.isMember(n.Name) || s.visitLost(n) {
				s.forget(n)
			}
		})
	}
	results := make([]result, len(s.seeds))
	for i, seed := range s.seeds {
		visits.Go(func() {
			results[i] = s.visitSeed(seed.addr)
			s.note(seed, results[i])
		})
	}
	visits.Wait()

	s.mu.Lock()
	referral := s.referral.addr
	s.mu.Unlock()
	if referral != "" && s.c.isApart() {
		r := s.visitAddr(referral, "")
		s.note(&s.referral, r)
		results = append(results, r)
	}
	return results
}

// note records and logs the result of a visit.
func (s *search) note(seed *seed, r result) {
	if s.c.cfg.local || s.c.ctx.Err() != nil {
		return
	}
	s.mu.Lock() // an earlier round may still run
	defer s.mu.Unlock()
	seed.failed = r.kind != found
	seed.warn(r, s.c.log)
}

// refer notes the address of a node on another host.
func (s *search) refer(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.referral.addr = addr
}

// visitLost reports whether a node answers where a lost one was. It tells the agent if the lost
// node seems to have ended, as when its host is back without it.
func (s *search) visitLost(n lostNode) bool {
	r := s.visitAddr(n.Addr, n.Name)
	switch {
	case n.ended:
	case s.isReplaced(n.Peer):
		s.c.agent.post(func() { s.c.agent.node.Ended(n.Name) })
	case s.c.isMemberAt(n.Addr):
		return s.c.isMember(n.Name) // another member has not answered, so the next round asks again
	case r.node.Name == n.Name:
		return false // it has answered, but the coordinator takes it back only when its claims arrive
	case r.kind != found:
		// Unlike a visit, a check tries relays. A third node may still reach the lost node, which would
		// otherwise keep its quorum and stay missing here until the direct link is repaired. And
		// with a quorum, a refusal proves an end only when a sibling of the lost node confirms it.
		s.c.agent.post(func() { s.c.agent.startCheck(n.Peer) })
	}
	return r.kind == found
}

// isReplaced reports whether another member answers at the address of a lost node. After a quick
// reboot, that member may have joined before the lost node timed out.
func (s *search) isReplaced(lost coordinator.Peer) bool {
	if !s.c.isMemberAt(lost.Addr) {
		return false
	}
	_, err := s.c.greet(reachTimeout, lost.Addr, greeting{For: forReaching, To: lost.Name})
	return errors.Is(err, errEnded)
}

// unanswered returns the seeds whose last visit failed.
func (s *search) unanswered() (addrs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seed := range s.seeds {
		if seed.failed {
			addrs = append(addrs, seed.addr)
		}
	}
	return addrs
}

func (s *search) forget(n lostNode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lost = slices.DeleteFunc(s.lost, func(other lostNode) bool { return other == n })
}

// lookFor makes the search look for a lost node, and visit the seeds soon: the node may have
// been found through them, and start again soon without knowing any other node.
func (s *search) lookFor(p coordinator.Peer, ended bool) {
	within := searchFor
	if ended {
		within = searchForEnded
	}
	s.mu.Lock()
	s.lost = append(s.lost, lostNode{Peer: p, until: time.Now().Add(within), ended: ended})
	s.mu.Unlock()
	select {
	case s.again <- struct{}{}:
	default:
	}
}

// showsAll says whether a round has shown which nodes there are.
func showsAll(seeds []result) bool {
	has := func(kinds ...resultKind) bool {
		return slices.ContainsFunc(seeds, func(r result) bool { return slices.Contains(kinds, r.kind) })
	}
	return len(seeds) == 0 || has(found, nobody, silent) && !has(refused)
}

// warn logs that a seed did not lead to a node, and again while that lasts. A seed that does
// not answer may be starting, so it is not logged before aloneAfter.
func (s *seed) warn(r result, log *slog.Logger) {
	text, quiet := "nobody answers at an address to join", aloneAfter
	switch r.kind {
	case found:
		s.reminder = reminder{}
		return
	case silent:
		quiet = 0
	case refused:
		text, quiet = "cannot join the node at an address to join", 0
	}
	if s.reminder.due(quiet) {
		log.Warn(text, "join", s.addr, "error", r.err)
	}
}

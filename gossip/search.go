package gossip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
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
// where nodes were that this one has lost, as in a netsplit.
type search struct {
	c     *Cluster
	seeds []*seed       // Config.Join
	again chan struct{} // buffered; starts the next round after searchEvery

	mu   sync.Mutex
	lost []lostNode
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

// result is what a visit has found.
type result struct {
	kind resultKind
	err  error // why nothing was found
}

type resultKind int

const (
	unreachableHost resultKind = iota // the name servers know no such host, or this host has no way to it
	found                             // a member, this node itself, or a stranger where a lost node was
	nobody                            // no node answers
	silent                            // the connection was accepted, but there was no answer within the patience
	refused                           // there may be a node, but this one must not join it, or cannot look up its address
)

func newSearch(c *Cluster) *search {
	s := &search{c: c, again: make(chan struct{}, 1)}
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
			case missing:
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
	s.mu.Unlock()
	var visits sync.WaitGroup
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
			if !s.c.cfg.local && s.c.ctx.Err() == nil {
				s.mu.Lock() // an earlier round may still run
				defer s.mu.Unlock()
				seed.failed = results[i].kind != found
				seed.warn(results[i], s.c.log)
			}
		})
	}
	visits.Wait()
	return results
}

// visitLost reports whether there is a node where a lost one was. It tells the agent if the lost
// node turns out to have ended, as when its host is back without it.
func (s *search) visitLost(n lostNode) bool {
	r := s.visitAddr(n.Addr, n.Name)
	if !n.ended && isConnRefused(r.err) && s.c.hasEnded(n.Peer) {
		s.c.agent.post(func() { s.c.agent.node.Ended(n.Name) })
	}
	return r.kind == found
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

// reminder says when to log a lasting problem again: after 10 s, then after ever longer
// pauses. A problem that was not there for ten minutes is a new one.
type reminder struct {
	next  time.Time
	pause time.Duration
}

const (
	remindAfter = 10 * time.Second
	remindEvery = 10 * time.Minute // the longest pause
)

// due says whether to log the problem now: not before the problem has lasted for quiet, and
// not during a pause.
func (r *reminder) due(quiet time.Duration) bool {
	now := time.Now()
	if now.Sub(r.next) > remindEvery {
		*r = reminder{next: now.Add(quiet), pause: remindAfter}
	}
	if now.Before(r.next) {
		return false
	}
	r.next, r.pause = now.Add(r.pause), min(2*r.pause, remindEvery)
	return true
}

// visitSeed visits all addresses behind a seed. It resolves the name each time, as nodes may
// get other addresses.
func (s *search) visitSeed(seed string) result {
	addrs, err := resolve(s.c.ctx, seed)
	if dns := new(net.DNSError); errors.As(err, &dns) && dns.IsNotFound {
		return result{unreachableHost, err}
	} else if err != nil {
		return result{refused, err}
	}
	results := make([]result, len(addrs))
	var visits sync.WaitGroup
	for i, addr := range addrs {
		visits.Go(func() { results[i] = s.visitAddr(addr, "") })
	}
	visits.Wait()
	// The worst result counts: a node that refuses may belong to the cluster that the user means.
	return slices.MaxFunc(results, func(a, b result) int { return int(a.kind) - int(b.kind) })
}

// visitAddr joins the node at an address. If name is not empty and the cluster has no keys, it
// joins only the node of that name: a stranger may use the address by now.
func (s *search) visitAddr(addr, name string) result {
	if s.c.isMemberAt(addr) {
		return result{kind: found}
	}
	answer, err := s.c.greet(max(answerTimeout, s.c.cfg.Patience), addr, greeting{For: forJoining})
	s.c.incompatible.note(err)
	switch {
	case errors.As(err, new(*refusedError)), errors.As(err, new(*incompatibleError)), lacksDescriptors(err):
		return result{refused, err}
	case errors.Is(err, errSilent):
		return result{silent, err}
	case isErrno(err, syscall.ENETUNREACH, 10051):
		return result{unreachableHost, err}
	case err != nil && s.isOwnPort(addr):
		return result{kind: found} // on Debian, a host resolves its own name to 127.0.1.1
	case err != nil:
		return result{nobody, err}
	case s.c.isMember(answer.From.Name), name != "" && answer.From.Name != name && !s.c.cfg.hasKeys():
		return result{kind: found}
	case answer.From.Addr != addr:
		if err := s.c.checkReach(answer.From); err != nil {
			return result{refused, err}
		}
	}
	if err := s.c.meet(answer); err != nil {
		return result{refused, err} // the node is there, but too busy
	}
	return result{kind: found}
}

func (s *search) isOwnPort(addr string) bool {
	ap, err := netip.ParseAddrPort(addr)
	return err == nil && ap.Addr().IsLoopback() && int(ap.Port()) == s.c.cfg.Port.Addr().Port
}

// resolve returns the addresses behind a seed.
func resolve(ctx context.Context, seed string) ([]string, error) {
	host, port, _ := net.SplitHostPort(seed) // was checked
	ctx, cancel := context.WithTimeout(ctx, resolveWithin)
	defer cancel()
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip, port)
	}
	return addrs, nil
}

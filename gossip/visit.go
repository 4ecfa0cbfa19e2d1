package gossip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"highlander/gossip/internal/coordinator"
)

// This file has the steps of the search: a seed stands for hosts, and a host for a range of addresses.

// result is what a visit has found.
type result struct {
	kind resultKind
	err  error            // why nothing was found
	node coordinator.Peer // that was found, if it has answered
}

type resultKind int

const (
	unreachableHost resultKind = iota // the name servers know no such host, or this host has no way to it
	found                             // a member, this node itself, or a stranger where a lost node was
	nobody                            // no node answers
	silent                            // the connection was accepted, but there was no answer within the patience
	refused                           // there may be a node, but this one must not join it, or cannot look up its address
)

// visitSeed visits all addresses behind a seed. It resolves the name each time, as nodes may
// get other addresses.
func (s *search) visitSeed(seed string) result {
	addrs, err := resolve(s.c.ctx, seed)
	if dns := new(net.DNSError); errors.As(err, &dns) && dns.IsNotFound {
		return result{kind: unreachableHost, err: err}
	} else if err != nil {
		return result{kind: refused, err: err}
	}
	return worst(visitAll(addrs, s.visitHost))
}

func visitAll(addrs []string, visit func(addr string) result) []result {
	results := make([]result, len(addrs))
	var visits sync.WaitGroup
	for i, addr := range addrs {
		visits.Go(func() { results[i] = visit(addr) })
	}
	visits.Wait()
	return results
}

// worst returns the result that counts: a node that refuses may belong to the cluster that the user means.
func worst(results []result) result {
	return slices.MaxFunc(results, func(a, b result) int { return int(a.kind) - int(b.kind) })
}

// visitHost visits the range of ports that begins at first, unless a member is in that range. One
// node of a range is enough, since it has joined the others.
func (s *search) visitHost(first string) result {
	s.mu.Lock()
	_, isFound := s.foundAt[first] // the members may advertise another address of that host
	s.mu.Unlock()
	if isFound || slices.ContainsFunc(s.c.cfg.portRange(first), s.c.isMemberAt) {
		return result{kind: found}
	}

	s.c.useRoute(first)
	results := s.visitRange(first)
	for _, r := range results {
		if r.node.HostID != "" {
			s.mu.Lock()
			s.foundAt[first] = r.node.Name
			s.mu.Unlock()
			return r
		}
	}
	return worst(results)
}

// visitOwnHost joins the siblings of this node. Any other program in the range is only logged.
func (s *search) visitOwnHost() {
	if !s.c.cfg.sharesPorts() {
		return
	}
	if r := worst(s.visitRange(s.c.firstOwnAddr())); r.kind == refused {
		s.note(&s.ownHost, r)
	}
}

// noteSibling remembers a sibling in another range, where visitOwnHost does not look.
func (s *search) noteSibling(p coordinator.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.siblings[p.Addr] = p.Name
}

// visitSiblings joins the nodes that noteSibling has remembered.
func (s *search) visitSiblings() {
	s.mu.Lock()
	names := maps.Clone(s.siblings)
	s.mu.Unlock()
	visitAll(slices.Collect(maps.Keys(names)), func(addr string) result { return s.visitAddr(addr, names[addr]) })
}

func (s *search) visitRange(first string) []result {
	return visitAll(s.c.cfg.portRange(first), func(addr string) result {
		r := s.visitAddr(addr, "")
		if r.kind >= silent && s.c.cfg.sharesPorts() {
			r.err = fmt.Errorf("port %d: %w", portOf(addr), r.err)
		}
		return r
	})
}

// visitAddr joins the node at an address. If name is not empty and the cluster has no keys, it
// joins only the node of that name: a stranger may use the address by now.
func (s *search) visitAddr(addr, name string) result {
	if s.c.isMemberAt(addr) {
		return result{kind: found}
	}
	answer, err := s.c.greet(s.c.visitTimeout(), addr, greeting{For: forJoining})
	err = s.c.checkRival(addr, err)
	s.c.incompatible.note(err)
	switch {
	case errors.As(err, new(*refusedError)), errors.As(err, new(*incompatibleError)), lacksDescriptors(err):
		return result{kind: refused, err: err}
	case errors.Is(err, errSilent):
		return result{kind: silent, err: err}
	case isErrno(err, syscall.ENETUNREACH, 10051):
		return result{kind: unreachableHost, err: err}
	case err != nil && name == "" && s.isOwnPort(addr):
		return result{kind: found} // on Debian, a host resolves its own name to 127.0.1.1
	case err != nil:
		return result{kind: nobody, err: err}
	case s.c.isMember(answer.From.Name), name != "" && answer.From.Name != name && !s.c.cfg.hasKeys():
		return result{kind: found, node: answer.From}
	case answer.From.Addr != addr:
		if err := s.c.checkReach(answer.From); err != nil {
			return result{kind: refused, err: err}
		}
	}
	if s.c.mayJoin(answer) {
		if err := s.c.meet(answer); err != nil {
			return result{kind: refused, err: err} // the node is there, but too busy
		}
	}
	return result{kind: found, node: answer.From}
}

// visitTimeout returns how long a visit waits for the answer of a node that accepts the connection.
func (c *Cluster) visitTimeout() time.Duration { return max(answerTimeout, c.cfg.Patience) }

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

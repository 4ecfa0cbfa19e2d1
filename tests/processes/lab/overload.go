//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file has the faults of a server that is slow or full, and the checker's rules for them. Their
// times grow with the TTL, as the nodes' time-outs do. The comments give them for the default TTL.

const (
	// maxLogins is how often a node may log in to one host of the server because of one fault.
	maxLogins = 5
	// roundTripsPerRenewal allows for a transaction, and for the read that confirms it.
	roundTripsPerRenewal = 6
	// resumeWithin is how long a node may take to renew its lease once the server answers again.
	resumeWithin = time.Second
)

// slowServer makes each round trip to the server take 300 to 400 ms.
func slowServer(ctx context.Context, f *ongoing) error {
	l := f.r.lab
	// A holder's renewal interval and its child's time to stop each take a second, even of a short lease.
	spare := l.cfg.TTL - 2*time.Second
	roundTrip := between(f.random, spare*3/100, spare*4/100)
	f.begin(l.Servers, "round trips of %v, for %v", roundTrip, f.For)
	f.fault.Latency = roundTripsPerRenewal * roundTrip
	return f.while(ctx, func(from, to *Node) Link {
		if from.isServer() == to.isServer() {
			return Link{}
		}
		return Link{Delay: roundTrip / 2}
	})
}

// fullServer makes the server refuse new connections, and stalls it once for 4.5 s, so that requests time
// out. The server stays full for a TTL, so a holder that closes its connection loses its lease.
func fullServer(ctx context.Context, f *ongoing) error {
	if err := f.reserve(ctx, f.wholeServer); err != nil {
		return err
	}
	cfg := f.r.lab.cfg
	stall := plannedStall(cfg.TTL)
	f.begin(f.nodes, "for %v, with a stall of %v", cfg.TTL, stall)
	if err := f.execute(ctx, cfg.Server.RefuseLogins); err != nil {
		return err
	}

	frozenAt := now()
	err := f.freezeFor(ctx, Server, stall)
	f.fault.Latency = now() - frozenAt + resumeWithin
	return errors.Join(err, pause(ctx, cfg.TTL-stall), f.execute(ctx, cfg.Server.AcceptLogins))
}

// plannedStall is how long fullServer means to stall the server.
func plannedStall(ttl time.Duration) time.Duration { return ttl * 3 / 8 }

// wholeServer chooses all nodes of the server, if they are free.
func (f *ongoing) wholeServer(free []*Node) []*Node {
	if len(free) < len(f.r.lab.Servers) {
		return nil
	}
	return free
}

// execute runs a command on the host of each reserved node.
func (f *ongoing) execute(ctx context.Context, command []string) error {
	for _, n := range f.nodes {
		if output, err := n.execute(ctx, command); err != nil {
			return fmt.Errorf("%s: %q: %w: %s", n.Name, command, err, output)
		}
	}
	return nil
}

// logins returns the connections that the server's hosts have accepted from the nodes.
func (l *Lab) logins() (logins []Login) {
	hosts := l.allHosts()
	for _, a := range l.acceptances() {
		if node, server := hosts[a.dialer], hosts[a.listener]; server.isServer() && !node.isServer() {
			logins = append(logins, Login{At: a.at, Node: node.Name, Server: server.Name})
		}
	}
	return logins
}

// overloads checks each time in which the server was slow, full or frozen while nothing else was broken,
// and the calm after it.
func (c *checker) overloads() {
	for i, calm := range c.Calms {
		burst := c.burstBefore(i)
		if len(burst) != 1 || !burst[0].Kind.delaysServer() || c.followsFault(burst[0]) {
			continue
		}
		f := burst[0]
		span := Span{f.From, calm.Until}
		stalled := c.stretch(span).Until - span.Until
		if c.IsBusy {
			stalled += time.Second // a node and the server may both have stalled
		}
		if stalled >= c.TTL/4 {
			continue // the machine may have caused time-outs of its own
		}

		if f.Kind.isOverload() && c.leaseCovers(f.Latency+stalled) {
			c.noChildEnded(RuleKept, f, span)
		}
		c.loginsBounded(f, span)
	}
}

// followsFault reports whether the nodes may still have been reconnecting when f began.
func (c *checker) followsFault(f Fault) bool {
	return slices.ContainsFunc(c.Faults, func(o Fault) bool { return o.Number != f.Number && o.grow(meetWithin).has(f.From) })
}

// leaseCovers reports whether a renewal that takes so long is confirmed before the child must be stopped.
func (c *checker) leaseCovers(latency time.Duration) bool {
	renewInterval := c.TTL / 4
	return renewInterval+latency+c.Shutdown < c.TTL
}

func (c *checker) loginsBounded(f Fault, span Span) {
	type pair struct{ node, server string }
	counts := map[pair]int{}
	for _, l := range c.Logins {
		if span.has(l.At) {
			counts[pair{l.Node, l.Server}]++
		}
	}
	for p, count := range counts {
		if limit := c.loginLimit(f, p.node); count > limit {
			c.report(RuleLogins, f.From, "%s logged in to %s %d times in the %v after fault %d began, want at most %d",
				p.node, p.server, count, span.length(), f.Number, limit)
		}
	}
}

func (c *checker) loginLimit(f Fault, node string) int {
	isHolder := slices.ContainsFunc(c.children, func(l *life) bool { return l.start.Name() == node && l.lived(c.End).has(f.From) })
	if isHolder && c.HolderRedials && f.Kind == FreezeServer {
		return maxLogins + int(min(f.length(), c.TTL)/time.Second)
	}
	if c.AllRedial && f.Kind == FreezeServer {
		return maxLogins + int(f.length()/(2*time.Second))
	}
	if f.Kind == FullServer { // a busy machine thaws the server late, and the nodes redial meanwhile
		late := f.Latency - resumeWithin - plannedStall(c.TTL)
		return maxLogins + int(max(0, late.Round(time.Second))/time.Second)
	}
	return maxLogins
}

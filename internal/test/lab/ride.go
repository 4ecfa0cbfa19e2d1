//go:build linux

package lab

import (
	"cmp"
	"slices"
)

// This file has the checker's rules for nodes that ride out outages.

// ridden checks that no child ended in a burst of outages alone, or in the calm after it.
func (c *checker) ridden() {
	for i, calm := range c.Calms {
		burst := c.burstBefore(i)
		if !consistsOf(burst, Kind.isOutage) {
			continue
		}
		first := slices.MinFunc(burst, byBeginning)
		span := Span{first.From, calm.Until}
		if span.meets(c.Stalls) || c.followsAccident(first) {
			continue
		}
		c.noChildEnded(RuleRidden, first, span)
	}
}

// followsAccident says whether a node may not yet have renewed its leases after an earlier fault.
func (c *checker) followsAccident(f Fault) bool {
	return slices.ContainsFunc(c.Faults, func(o Fault) bool {
		return (o.Kind.mayOverlap() || o.Kind == FullServer) && o.grow(meetWithin).has(f.From)
	})
}

// excusesOfRiders returns the times in which a child may run beside earlier ones, because their nodes
// were cut off from the server. Such a node learns of its successor from the server, so an outage
// prolongs its excuse.
func (c *checker) excusesOfRiders(later *life) []Span {
	spans := slices.Clone(c.Stalls)
	faults := slices.SortedFunc(slices.Values(c.Faults), byBeginning)
	for _, l := range c.children {
		// Its grandchildren may keep the lock for a moment.
		if l == later || !l.lived(c.End).grow(orphanWithin).has(later.start.At) {
			continue
		}
		for _, f := range faults {
			if c.cutsOff(f, l.start.Name()) || (f.Kind.hitsServer() && f.meets(c.untilSettled(spans))) {
				spans = append(spans, f.Span)
			}
		}
	}
	return c.untilSettled(spans)
}

// cutsOff says whether a fault may keep a node from the server while other nodes reach it. A node
// without descriptors cannot connect. Nor can one that is frozen when an outage ends, or one that
// another fault has disconnected from a full server.
func (c *checker) cutsOff(f Fault, node string) bool {
	isHit := slices.Contains(f.Nodes, node)
	switch {
	case f.Kind == Exhaust:
		return isHit
	case f.Kind == FullServer:
		return slices.ContainsFunc(c.Faults, func(o Fault) bool {
			return o.Number != f.Number && o.grow(meetWithin).overlaps(f.Span)
		})
	case f.Kind.freezes():
		return isHit && slices.ContainsFunc(c.Faults, func(o Fault) bool {
			return o.Kind.hitsServer() && o.grow(meetWithin).overlaps(f.Span)
		})
	}
	return slices.Contains(f.CutOff, node)
}

func byBeginning(a, b Fault) int { return cmp.Compare(a.From, b.From) }

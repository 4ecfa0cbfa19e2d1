//go:build linux

package lab

import (
	"cmp"
	"slices"

	"highlander/internal/test/suite"
)

// This file has all that excuses a second child or a falling token.
var (
	excuseSplit = suite.NewExcuse("no quorum")
	excuseRider = suite.NewExcuse("cut-off rider")
)

// excuse returns the excuse for a child that runs beside earlier ones, and the times in which it applies. There is
// none with a quorum, or on a server without ride-out.
func (c *checker) excuse(later *life) (*suite.Excuse, []Span) {
	switch {
	case c.RidesOut:
		return excuseRider, c.ridingTimes(later)
	case c.TTL > 0, c.HasQuorum:
		return nil, nil
	}
	return excuseSplit, c.splitTimes()
}

// excusesOverlap reports whether a child may have run beside earlier ones throughout a span.
func (c *checker) excusesOverlap(later *life, overlap Span) bool {
	excuse, times := c.excuse(later)
	return covered(overlap, times) && excuse.Use()
}

// excusesToken reports whether a child may have a lower token than the child that started before it. The sides
// of a netsplit do not know each other's tokens, and a frozen node may start its child late.
func (c *checker) excusesToken(later *life, between Span) bool {
	excuse, times := c.excuse(later)
	return !c.RidesOut && between.meets(times) && excuse.Use()
}

// splitTimes returns when an embedded cluster without a quorum may have two children: while something is broken,
// and until the cluster has recovered. In a stall of the machine, every node is frozen.
func (c *checker) splitTimes() []Span {
	spans := slices.Clone(c.Stalls)
	for _, f := range c.Faults {
		if f.Kind.mayOverlap() {
			spans = append(spans, f.Span)
		}
	}
	return c.untilSettled(spans)
}

// ridingTimes returns the times in which a child may run beside earlier ones, because their nodes
// were cut off from the server. Such a node learns of its successor from the server, so an outage
// prolongs its excuse.
func (c *checker) ridingTimes(later *life) []Span {
	var spans []Span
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
			mayDisconnect := o.Kind.hitsServer() || c.cutsOff(o, node)
			return o.Number != f.Number && mayDisconnect && o.grow(meetWithin).overlaps(f.Span)
		})
	case f.Kind.freezes():
		return isHit && slices.ContainsFunc(c.Faults, func(o Fault) bool {
			return o.Kind.hitsServer() && o.grow(meetWithin).overlaps(f.Span)
		})
	}
	return slices.Contains(f.CutOff, node)
}

// untilSettled extends spans by the time to settle, and merges those that overlap then.
func (c *checker) untilSettled(spans []Span) (merged []Span) {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	for _, s := range spans {
		s = s.grow(c.settle(s.Until))
		if n := len(merged); n > 0 && s.From <= merged[n-1].Until {
			merged[n-1].Until = max(merged[n-1].Until, s.Until)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

func covered(s Span, by []Span) bool {
	return slices.ContainsFunc(by, func(b Span) bool { return b.From <= s.From && s.Until <= b.Until })
}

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

func byBeginning(a, b Fault) int { return cmp.Compare(a.From, b.From) }

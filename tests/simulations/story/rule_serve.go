package story

import (
	"errors"
	"slices"

	"highlander"
)

// serveRule is the rule that Serve ends a process only because its child keeps failing, or ignores
// a lost lease.
type serveRule struct{ *checker }

func (c serveRule) check() {
	for _, p := range c.Processes {
		ignoresLoss := slices.ContainsFunc(c.children, func(child Child) bool { return child.ID == p.GaveUpOn && child.IgnoresLoss })
		if ignoresLoss && errors.Is(p.Err, highlander.ErrOverrun) {
			continue
		}
		if p.GaveUpOn != "" && !errors.Is(p.Err, highlander.ErrTooManyRestarts) {
			c.failf(p.GaveUpOn, p.Stopping, "Serve returns on %v: %v", p, p.Err)
		}
	}
}

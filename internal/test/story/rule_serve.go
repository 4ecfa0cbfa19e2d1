package story

import (
	"errors"

	"highlander"
)

// serveRule is the rule that Serve ends a process only because its child keeps failing.
type serveRule struct{ *checker }

func (c serveRule) check() {
	for _, p := range c.Processes {
		if p.GaveUpOn != "" && !errors.Is(p.Err, highlander.ErrTooManyRestarts) {
			c.failf(p.GaveUpOn, p.Stopping, "Serve returns on %v: %v", p, p.Err)
		}
	}
}

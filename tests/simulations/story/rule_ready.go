package story

import "slices"

// readyRule is the rule that a process on a server passes its readiness probe once it could write to
// the server, and no sooner.
type readyRule struct{ *checker }

func (c readyRule) check() {
	if !c.cluster.isServer() {
		return
	}
	for _, p := range c.Processes {
		precedesWrite := func(o *Outage) bool { return o.affects(p) && o.From < p.From && p.ProbePassed < o.To }
		if slices.ContainsFunc(c.Outages, precedesWrite) {
			c.failf("", p.ProbePassed, "%v passes its probe, though it has never reached the server", p)
		}
		if deadline := c.connected(p).deadline(p.From); p.ProbePassed > deadline {
			c.failf("", deadline, "%v can reach the server, but has not passed its probe", p)
		}
	}
}

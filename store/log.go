package store

import (
	"time"

	"highlander/internal/leasing"
)

// outage is the time since the store has failed and not worked again.
type outage struct {
	since leasing.Instant // zero while the store works
}

// logFailure warns of the first error of an outage.
func (c *Cluster) logFailure(err error) {
	if c.outage.since != 0 {
		c.log.Debug("the server of the leases still fails", "error", err)
		return
	}
	c.outage.since = c.now()
	c.log.Warn("the server of the leases cannot be used; trying again", "error", err)
}

// logRecovery says that an outage is over.
func (c *Cluster) logRecovery() {
	if c.outage.since != 0 {
		c.log.Info("the server of the leases can be used again", "after", c.now().Sub(c.outage.since).Round(10*time.Millisecond))
		c.outage = outage{}
	}
}

// report logs what the node has noticed.
func (c *Cluster) report(ready leasing.Ready) {
	if ready.Renewed {
		c.logRecovery()
	}
	for _, e := range ready.Expired {
		c.log.Info("a node is given up; freeing its leases", "peer", e.Node, "dead", e.Dead, "silent_for", e.SilentFor.Round(time.Millisecond))
	}
}

package store

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"highlander/internal/connect/servererr"
	"highlander/store/internal/leasing"
)

const (
	// reminderInterval is how often the log repeats that an outage goes on.
	reminderInterval = time.Minute

	// maxCauses is how many different errors are logged between two reminders.
	maxCauses = 5

	// maxLoggedIDs is how many ids are named when the same thing happens to many at once.
	maxLoggedIDs = 10
)

// outage is the time since the store has failed and not worked again.
type outage struct {
	since       leasing.Instant // zero while the store works
	remindedAt  leasing.Instant
	recoveredAt leasing.Instant // from the last outage
	causes      []string        // logged since remindedAt
	lastErr     error
}

// logFailure warns when an outage begins, when its cause changes, and now and then while it lasts.
func (c *Cluster) logFailure(err error) {
	o, now := &c.outage, c.now()
	cause := causeOf(err)
	o.lastErr = err
	log := c.log
	if seen := servererr.CauseOf(err); seen != "" {
		log = log.With("server", string(seen))
	}
	switch {
	case o.since == 0:
		*o = outage{since: now, remindedAt: now, causes: []string{cause}, lastErr: err}
		log.Warn("server unavailable, retrying", "error", err)
		return
	case now.Sub(o.remindedAt) >= reminderInterval:
		o.remindedAt = now
		o.causes = []string{cause}
	case len(o.causes) < maxCauses && !slices.Contains(o.causes, cause):
		o.causes = append(o.causes, cause)
	default:
		log.Debug("server still unavailable", "error", err)
		return
	}
	log.Warn("server still unavailable", "error", err, "for", now.Sub(o.since).Round(time.Second))
}

// causeOf returns the text of an error without the ports and times that differ with each attempt.
func causeOf(err error) string {
	return strings.Join(strings.FieldsFunc(err.Error(), unicode.IsDigit), "")
}

// logRecovery says that an outage is over.
func (c *Cluster) logRecovery() {
	c.diagnosis.noteRecovery()
	if c.outage.since != 0 {
		c.log.Info("server available again", "after", c.now().Sub(c.outage.since).Round(10*time.Millisecond))
		c.outage = outage{recoveredAt: c.now()}
		c.retries.endRefusal()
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
	for _, u := range ready.Unreadable[:min(len(ready.Unreadable), maxLoggedIDs)] {
		log := c.log
		if u.Release != "" {
			log = log.With("peer_release", u.Release)
		}
		log.Warn("cannot read a record; waiting while it may have a holder", "key", u.Key, "error", u.Err)
	}
	for _, p := range ready.Paused[:min(len(ready.Paused), maxLoggedIDs)] {
		c.logPause(p)
	}
	if ready.Resumed {
		c.log.Info("new leases are no longer paused")
	}
}

func (c *Cluster) logRideOut() {
	until := time.Now().Add(c.node.RidesOutUntil().Sub(c.now()))
	c.log.Warn("riding out an outage of the server: running children go on, and nothing new starts", "until", until.Truncate(time.Second))
}

func (c *Cluster) logPause(p leasing.Pause) {
	left := p.Until.Sub(c.now())
	log := c.log.With("for", left.Round(100*time.Millisecond), "until", time.Now().Add(left).Truncate(time.Second))
	if p.ID == "" {
		log.Warn("new leases are paused until all nodes have answered: the server may have lost writes in a fail-over or restore")
		return
	}
	log.Warn("new leases of an id are paused: its record was deleted or set back", "id", p.ID)
}

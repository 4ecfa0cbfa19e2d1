package leasing

import (
	"time"

	"highlander/internal/placement"
)

// maxWitnessWait limits connection.verdictAt, so that a long TTL does not delay the return of the work.
const maxWitnessWait = 6 * time.Second

// connection tells the outages of this node from the outages of the server (rule Drop out).
//
// A node that was cut off cannot tell from the records whether the server has worked meanwhile, because they show
// only the last renewal of each session. So each node publishes since when its own connection has been steady.
// A node has dropped out if another node, its witness, has been steady throughout its outage.
type connection struct {
	ttl      time.Duration
	dropouts placement.Dropouts[Instant]

	// isUp is true from a renewal that was confirmed in time until the next outage, so that an outage counts once.
	isUp bool

	// steadySince is the wall-clock time since which the server has confirmed all renewals promptly, or zero.
	steadySince time.Time

	// unwitnessed has the last outage of this node on the clocks of the other nodes, until one of them is a witness.
	unwitnessed map[*session]beatSpan

	// verdictAt is when a witness should have renewed, if the last outage may make this node sick. Until then the node
	// does not resume work, which it might have to give up a moment later.
	verdictAt Instant
}

// beatSpan is a period in the unit of sessionValue.Beat, on the clock of one node.
type beatSpan struct{ from, to int64 }

// noteRenewal records a confirmed renewal. watchDelay is the poll interval of the watch.
func (c *connection) noteRenewal(latency, watchDelay time.Duration, clock clock) {
	c.isUp = c.isUp || latency < MaxRenewInterval(c.ttl)
	if latency > writeTimeout(c.ttl)+watchDelay {
		c.noteUnsteady()
	} else if c.steadySince.IsZero() {
		c.steadySince = clock.timeOfDay()
	}
}

func (c *connection) noteUnsteady() { c.steadySince = time.Time{} }

// announcedSteady returns sessionValue.Steady. It withholds the time for a TTL, because on Kubernetes every
// distinct session value creates a time series in kube-state-metrics.
func (c *connection) announcedSteady(clock clock) int64 {
	if c.steadySince.IsZero() || clock.timeOfDay().Sub(c.steadySince) < c.ttl {
		return 0
	}
	return c.steadySince.UnixMilli()
}

// noteOutage records that no renewal after the one sent at renewedAt was confirmed in time.
func (c *connection) noteOutage(renewedAt Instant, sessions *sessionTable, now Instant) {
	c.isUp = false
	c.noteUnsteady()
	if c.dropouts.IsRecent(now) {
		c.verdictAt = now.Add(min(slowestRenewInterval(c.ttl), maxWitnessWait))
	}
	c.unwitnessed = map[*session]beatSpan{}
	for _, s := range sessions.relevant() {
		onItsClock := func(t Instant) int64 { return int64(s.Beat) + t.Sub(s.changedAt).Milliseconds() }
		c.unwitnessed[s] = beatSpan{onItsClock(renewedAt), onItsClock(now)}
	}
}

// observe is called for each renewal of another node. It counts a dropout if that node is a witness.
func (c *connection) observe(s *session, now Instant) {
	outage, ok := c.unwitnessed[s]
	if !ok || !s.isSteadySince(outage.from) || int64(s.Beat) < outage.to {
		return
	}
	c.unwitnessed, c.verdictAt = nil, 0
	c.dropouts.Note(now)
}

// tryEndWait ends the wait for a witness if no session can become one, and reports whether it has done so. That is
// the case if this node is alone, or if all other nodes have returned from the same outage.
func (c *connection) tryEndWait(self *session, now Instant) bool {
	if now >= c.verdictAt {
		return false
	}
	for s, outage := range c.unwitnessed {
		if s != self && s.isLive() && s.isSteadySince(outage.from) {
			return false
		}
	}
	c.verdictAt = 0
	return true
}

func (s *session) isSteadySince(beat int64) bool { return s.Steady != 0 && s.Steady <= beat }

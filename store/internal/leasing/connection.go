package leasing

import (
	"cmp"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/placement"
)

// maxWitnessWait limits connection.verdictAt, so that a long TTL does not delay the return of the work.
const maxWitnessWait = 6 * time.Second

const (
	// minAbsence is how long requests must fail before their end is published as sessionValue.Returned.
	minAbsence = time.Second

	// outageSeriesGap is the longest time between two outages of one series.
	outageSeriesGap = 2 * hooks.DemotionAfterFailure
)

// connection tells the outages of this node from the outages of the server (rule Drop out).
//
// A node that was cut off cannot tell from the records whether the server has worked meanwhile, because they show
// only the last renewal of each session. So each node publishes since when its own connection has been steady.
// A node has dropped out if another node, its witness, has been steady throughout its outage, and has renewed in it.
//
// Being steady proves this if the witness renews often enough: its TTL is at most that of this node, or at most 1.5
// times the length of the outage. A node with a longer TTL could sleep through a stall of the server. So it is a
// witness only by its [testimony], which releases up to 0.9 do not give.
type connection struct {
	ttl      time.Duration
	dropouts placement.Dropouts[Instant]

	// isUp is true from a renewal that was confirmed in time until the next outage, so that an outage counts once.
	isUp bool

	// steadySince is the wall-clock time since which the server has confirmed all renewals promptly, or zero.
	steadySince time.Time

	troubledAt    Instant   // when the first request since the last confirmed renewal failed or was retried; zero if none
	returnedAt    time.Time // see sessionValue.Returned
	firstReturnAt time.Time // see sessionValue.ReturnsSpan
	hasWitness    bool      // a witness has been found since the last confirmed renewal

	// unwitnessed has the last outage of this node on the clock of each node that may still become a witness.
	unwitnessed map[*session]beatSpan
	ownOutage   beatSpan // the same outage on the clock of this node

	// verdictAt is when a witness should have renewed, if the last outage may make this node sick. Until then the node
	// does not resume work, which it might have to give up a moment later.
	verdictAt Instant
}

// beatSpan is a period in the unit of sessionValue.Beat, on the clock of one node.
type beatSpan struct{ from, to int64 }

// noteRenewal records a confirmed renewal. watchDelay is the poll interval of the watch.
func (c *connection) noteRenewal(latency, watchDelay time.Duration, clock clock) {
	c.isUp = c.isUp || latency < MaxRenewInterval(c.ttl)

	// A poll follows each write at once, so a long poll interval must not excuse a stall.
	if limit := writeTimeout(c.ttl); latency > limit+min(watchDelay, limit) {
		c.noteUnsteady()
	} else if c.steadySince.IsZero() {
		c.steadySince = clock.timeOfDay()
	}

	if c.troubledAt != 0 && clock.now.Sub(c.troubledAt) >= minAbsence && !c.hasWitness {
		if clock.timeOfDay().Sub(c.returnedAt) > outageSeriesGap {
			c.firstReturnAt = clock.timeOfDay()
		}
		c.returnedAt = clock.timeOfDay()
	}
	c.troubledAt, c.hasWitness = 0, false
}

// noteTrouble records that a request has failed or is being retried.
func (c *connection) noteTrouble(now Instant) {
	c.noteUnsteady()
	c.troubledAt = cmp.Or(c.troubledAt, now)
}

func (c *connection) noteUnsteady() { c.steadySince = time.Time{} }

func (c *connection) isSteady() bool { return !c.steadySince.IsZero() }

// announcedReturns returns sessionValue.Returned and ReturnsSpan. An old series is left out, to keep the renewals short.
func (c *connection) announcedReturns(clock clock) (last, span int64) {
	if clock.timeOfDay().Sub(c.returnedAt) > outageSeriesGap {
		return 0, 0
	}
	return c.returnedAt.UnixMilli(), c.returnedAt.Sub(c.firstReturnAt).Milliseconds()
}

// announcedSteady returns sessionValue.Steady. It withholds the time for a TTL, because on Kubernetes every
// distinct session value creates a time series in kube-state-metrics.
func (c *connection) announcedSteady(clock clock) int64 {
	if c.steadySince.IsZero() || clock.timeOfDay().Sub(c.steadySince) < c.ttl {
		return 0
	}
	return c.steadySince.UnixMilli()
}

// noteOutage records that no renewal after the one sent at renewedAt was confirmed in time.
func (c *connection) noteOutage(renewedAt Instant, sessions *sessionTable, self *session, now Instant) {
	c.isUp = false
	c.noteTrouble(now)
	if c.dropouts.IsRecent(now) {
		c.verdictAt = now.Add(min(slowestRenewInterval(c.ttl), maxWitnessWait))
	}
	c.unwitnessed = map[*session]beatSpan{}
	for _, s := range sessions.relevant() {
		onItsClock := func(t Instant) int64 { return int64(s.Beat) + t.Sub(s.changedAt).Milliseconds() }
		c.unwitnessed[s] = beatSpan{onItsClock(renewedAt), onItsClock(now)}
	}
	delete(c.unwitnessed, self)
	c.ownOutage = beatSpan{int64(self.Beat), int64(self.Beat) + now.Sub(renewedAt).Milliseconds()}
}

// seekWitness counts a dropout if a session has become a witness of the last outage. It reports whether the wait for a
// witness has ended early: one is found, this node is alone, or all other nodes have returned from the same outage.
func (c *connection) seekWitness(now Instant) (hasEndedWait bool) {
	isAwaited := false
	for s, outage := range c.unwitnessed {
		isSteady := s.Steady != 0 && s.Steady <= outage.from
		length := time.Duration(outage.to-outage.from) * time.Millisecond
		hasRenewedThroughout := ttlOf(s.sessionValue) <= max(c.ttl, length*3/2) && int64(s.Beat) >= outage.to
		hasTestified := c.ownOutage.from <= int64(s.Witnessed) && int64(s.Witnessed) <= c.ownOutage.to // also for a sibling on this host
		switch {
		case isSteady && (hasRenewedThroughout || hasTestified):
			clear(c.unwitnessed)
			c.dropouts.Note(now)
			c.returnedAt, c.hasWitness = time.Time{}, true
		case isSteady && s.isLive():
			isAwaited = true
		case !s.isLive() || int64(s.Beat) > outage.to+ttlOf(s.sessionValue).Milliseconds(): // see announcedSteady
			delete(c.unwitnessed, s)
		}
	}

	if hasEndedWait = now < c.verdictAt && (!isAwaited || len(c.unwitnessed) == 0); hasEndedWait {
		c.verdictAt = 0
	}
	return hasEndedWait
}

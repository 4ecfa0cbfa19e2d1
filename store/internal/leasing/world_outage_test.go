package leasing

import (
	"cmp"
	"slices"
	"time"
)

// resumeWithin is how soon after the server's return new leases may begin again, if no node is dead.
const resumeWithin = 2 * time.Second

// answerWithin is how long connected nodes take to answer a roll call: two quick renewals, and their latency.
const answerWithin = 2*firstAnswerInterval + fastLatency

// restartServer takes the server away from all nodes. It comes back with all its records, but tells
// the nodes that it may have lost some, as after a switch-over.
func (w *world) restartServer() {
	if w.down {
		return
	}
	w.say(nil, "GOES DOWN")
	w.down = true
	for _, p := range w.nodes {
		p.watchHangs = true
		w.listen(p)
	}

	w.after(w.untilCalm(w.upTo(3*worldTTL)), func() {
		w.say(nil, "IS BACK")
		w.down = false
		w.primary++
		if primary := w.primary; w.isOnlyRoutine() {
			w.after(resumeWithin+w.crowdDelay(), func() { w.checkResumed(primary) })
		}
	})
}

// crowdDelay returns how much longer a roll call takes because resting nodes answer slowly. The first
// of two answers may come too early, and the turn of a node delays it.
func (w *world) crowdDelay() time.Duration {
	if w.crowd == 0 {
		return 0
	}
	interval := crowd{nodes: len(w.nodes), limit: w.crowd, ttl: worldTTL / 2}.answerInterval()
	return cmp.Or(3*interval, worldTTL)
}

// isOnlyRoutine reports whether nothing goes wrong but restarts of the server.
func (w *world) isOnlyRoutine() bool {
	return w.faults == faults{restart: w.restart, rideOut: w.rideOut, saves: w.saves, crowd: w.crowd}
}

func (w *world) checkResumed(primary int) {
	if w.down || w.primary != primary {
		return
	}
	for _, p := range w.nodes {
		if p.HasSession() {
			w.checkAnswered(p, primary)
		}
	}
}

// checkAnswered checks that the roll call of p has ended. A node calls through its session, and has none
// until it first wants an id. It does not call while it rests. If it has only just begun to call, or awaits a
// node that has only just joined, the check waits for the answers.
func (w *world) checkAnswered(p *process, primary int) {
	if w.down || w.primary != primary || p.pause.rollCall == nil || p.IsResting() {
		return
	}
	if left := p.restedAt + answerWithin + w.crowdDelay() - w.now; p.restedAt != 0 && left > 0 {
		w.after(left, func() { w.checkAnswered(p, primary) })
		return
	}
	for _, q := range w.nodes {
		isAwaited := slices.ContainsFunc(p.pause.rollCall.awaited, func(s awaitedSession) bool { return s.node == q.name })
		left := q.own.beganAt.Add(answerWithin + w.crowdDelay()).Sub(q.clock(w.now))
		if (q == p || isAwaited) && q.own.count == 1 && left > 0 {
			w.after(left, func() { w.checkAnswered(p, primary) })
			return
		}
	}
	w.breaks(ruleRollCall, p.name, " still awaits ", p.pause.rollCall.awaited)
}

// checkRide notes the leases that last only because p rides out an outage. A restart of the server
// must then end none.
func (w *world) checkRide(p *process, do Ready) {
	for _, l := range p.leases {
		if l.claim.id.lease == l.claim && !l.claim.stopping {
			if l.extended = p.validity.isExtended(); do.Renewed && !l.extended { // a renewal may be confirmed too late to end the ride
				l.renewedAt = w.now
			}
		}
	}
	if p.IsRidingOut() {
		w.rides++
	}
	if len(do.Granted) > 0 && p.validity.isExtended() {
		w.breaks(ruleNoStartInOutage, p.name, " begins a lease")
	}
	if len(do.Lost) > 0 && w.rideOut > 0 && w.isOnlyRoutine() && p.clock(w.now) < p.RidesOutUntil() {
		w.breaks(ruleRiddenOut, p.name, " loses a lease")
	}
}

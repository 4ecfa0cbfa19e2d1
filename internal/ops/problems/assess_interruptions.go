package problems

import (
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/connect/servererr"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
)

// ReconnectTime is how long the nodes need after an outage to reconnect, and to publish whether the outage
// affected them too.
const ReconnectTime = 4 * time.Second

const (
	// interruptionGap is the longest time between two interruptions of one series. A series also remains
	// visible for this long after its last interruption, so that the problem does not come and go while a link
	// flaps.
	interruptionGap = 10 * time.Minute

	// manyInterruptions is the number of interruptions that makes a series a problem, whatever their cause. A
	// shorter series can be maintenance, such as a switch-over of the server and the switch back.
	manyInterruptions = 3

	// burstTime is how recent the last manyInterruptions interruptions must all be for the series to count as
	// an error. If interruptions are less frequent, the child works most of the time.
	burstTime = 3 * time.Minute

	// standbyReturnTime is how much longer than the holder a standby may take to reconnect after a server outage.
	standbyReturnTime = 30 * time.Second

	// leaseEndDelay is how much later than the outage, or the interrupted run, a lost lease may end. The delay
	// arises because a job first tries to save its result.
	leaseEndDelay = 10 * time.Second
)

// interruptionProblem returns the problem of a running id whose holders keep losing the lease, or the zero
// value. The problem is only a warning if the id has moved away from the host that kept losing it, because the
// work is being done again. For a job or a crontab it is always a warning: the interruptions may have fallen
// between runs, and an interrupted run is reported as a separate error.
func interruptionProblem(id highlander.IDStatus, members []member, now time.Time) Problem {
	series := interruptions(id, now)
	if id.State != highlander.IDRunning || len(series) < 2 {
		return Problem{}
	}

	last, earlier := series[0], series[1]
	isFaultOfServer := wasServerAway(last, id.Holder, members)
	hasLeftHost := Host(earlier.Node) == Host(last.Node) && Host(id.Holder.Node) != Host(last.Node)
	hasFledHost := hasLeftHost && !isFaultOfServer && !wasStoppedAfter(last, id.History)
	if isFaultOfHost := hasFledHost && wasConnectedAt(id.Holder.Node, members, earlier.Time); !isFaultOfHost && len(series) < manyInterruptions {
		return Problem{}
	}

	p := Problem{Kind: Interrupted, Since: last.Time, isEvent: true}
	p.cause = fmt.Sprintf("last on %s, which %s", Host(last.Node), reasonPhrase(last))
	switch {
	case isFaultOfServer:
		p.cause = fmt.Sprintf("as the server was %s for all nodes", serverState(last))
	case hasLeftHost:
		p.cause += "; now on " + Host(id.Holder.Node)
	}
	if !hasLeftHost && now.Sub(series[manyInterruptions-1].Time) < burstTime && !isScheduled(id) {
		p.Kind, p.Since, p.isEvent = InterruptedOften, series[len(series)-1].Time, false
	}
	lacksStandby := id.Holder.Next == "" && now.Sub(id.Holder.Since) >= standbyReturnTime
	if lacksStandby && !isScheduled(id) { // say so here, because this problem is shown instead of NoStandby
		p.cause += "; no other node would take over"
	}
	p.Detail = p.cause
	return p
}

// interruptions returns the id's current series of lost leases, newest first. The death of a process does not
// count as an interruption, and repeated deaths are reported as a crash loop. But the history also records
// ReasonDied for a process that was only frozen, or is still cut off. So such an entry does count if the same
// process has lost the lease more than once.
func interruptions(id highlander.IDStatus, now time.Time) (series []highlander.LeaseEnd) {
	if DeathsInRow(id) >= hooks.CrashLoopFailures && !isScheduled(id) {
		return nil
	}

	next := now
	for _, end := range id.History {
		isOtherLoss := func(e highlander.LeaseEnd) bool { return e.Node == end.Node && !e.Time.Equal(end.Time) && isLoss(e) }
		isDeath := end.Reason == highlander.ReasonDied && !slices.ContainsFunc(id.History, isOtherLoss)
		if isLoss(end) && !isDeath && next.Sub(end.Time) < interruptionGap {
			series, next = append(series, end), end.Time
		}
	}
	return series
}

// wasConnectedAt reports whether a node has been a member since before t. If so, there has been no server
// outage since t that was long enough to move an id, because all nodes rejoin after such an outage.
func wasConnectedAt(node string, members []member, t time.Time) bool {
	return slices.ContainsFunc(members, func(m member) bool { return m.Node == node && m.Since.Before(t) })
}

// wasServerAway reports whether a lease was lost because of a server outage. The evidence is that a node on
// another host has published a series of outages around the time of the loss. If the node that lost the lease
// holds the id again, it must have published such a series too. If it does not hold the id, its hint is not
// required: the node may be gone, or may be a resting standby that has not published its reconnection yet.
func wasServerAway(loss highlander.LeaseEnd, holder highlander.Holder, members []member) bool {
	isShared := false
	for _, m := range members {
		returns := m.hint.ServerReturns
		wasAway := returns.Last.After(loss.Time.Add(-leaseEndDelay)) && returns.First.Before(holder.Since.Add(ReconnectTime))
		if m.Node == loss.Node && m.Node == holder.Node && !wasAway {
			return false
		}
		isShared = isShared || wasAway && Host(m.Node) != Host(loss.Node)
	}
	return isShared
}

// wasStoppedAfter reports whether the lease that followed a loss was on the same host, and ended in a shutdown.
func wasStoppedAfter(loss highlander.LeaseEnd, history []highlander.LeaseEnd) bool {
	i := slices.Index(history, loss)
	return i > 0 && history[i-1].Reason == highlander.ReasonStopped && Host(history[i-1].Node) == Host(loss.Node)
}

// serverState describes the state of the server at the time when it caused the loss of a lease.
func serverState(loss highlander.LeaseEnd) string {
	if cause := servererr.Cause(loss.Server); cause.IsReachable() {
		return string(cause)
	}
	return "away"
}

// isLoss reports whether a lease has ended against the will of its holder. The lease that a node gives up after
// a netsplit does not count, because another node was running the child.
func isLoss(end highlander.LeaseEnd) bool {
	losses := []highlander.Reason{highlander.ReasonDied, highlander.ReasonDisconnected, highlander.ReasonNoQuorum}
	return slices.Contains(losses, end.Reason) && end.OverlapSince.IsZero()
}

// isScheduled reports whether an id is a job or a crontab, as opposed to a child that runs all the time.
func isScheduled(id highlander.IDStatus) bool {
	_, err := cron.DecodeStatus(id.Checkpoint)
	return err == nil || engine.IsCrontab(id.Checkpoint)
}

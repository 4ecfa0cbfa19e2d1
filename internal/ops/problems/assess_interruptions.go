package problems

import (
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/connect/servererr"
	"highlander/internal/crontab/jobset"
	"highlander/internal/hooks"
)

// ReconnectTime is how long after an outage the nodes need to reconnect, and to publish whether they have shared it.
const ReconnectTime = 4 * time.Second

const (
	// interruptionGap is the longest time between two interruptions of one series. A series is shown for as long
	// after its last interruption, so the problem does not come and go with a link that flaps.
	interruptionGap = 10 * time.Minute

	// manyInterruptions is the length at which every series is a problem. A shorter series can be maintenance,
	// such as a switch-over of the server and the switch back.
	manyInterruptions = 3

	// burstTime is how recent manyInterruptions must be to count as an error. At a slower rhythm, the child
	// works most of the time.
	burstTime = 3 * time.Minute

	// standbyReturnTime is how much later than the holder a standby may return from an outage of the server.
	standbyReturnTime = 30 * time.Second

	// leaseEndDelay is how long a lost lease may outlast its outage or its run, because a job first tries to save its result.
	leaseEndDelay = 10 * time.Second
)

// interruptionProblem returns the problem of a running id whose holders keep losing the lease, or the zero value.
// It is only a warning if the id has left the host that lost it, because the work is being done. For a job or a
// crontab it is always a warning: no run may have been going, and a run that was cut short is an error by itself.
func interruptionProblem(id highlander.IDStatus, members []highlander.Member, now time.Time) Problem {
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
	if lacksStandby && !isScheduled(id) { // this problem hides NoStandby
		p.cause += "; no other node would take over"
	}
	p.Detail = p.cause
	return p
}

// interruptions returns the id's current series of lost leases, the newest first. The death of a process is no
// interruption, and deaths in a row are a crash loop. But the history also says "died" of a process that was
// frozen or is still cut off, so that counts if the process has lost the lease more than once.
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

// wasConnectedAt reports whether a node has been a member since before t. All nodes join anew after an outage of
// the server that is long enough to move an id.
func wasConnectedAt(node string, members []highlander.Member, t time.Time) bool {
	return slices.ContainsFunc(members, func(m highlander.Member) bool { return m.Node == node && m.Since.Before(t) })
}

// wasServerAway reports whether an outage of the server has caused a loss. Another host must have had a series of
// outages around that loss. So must the node of the loss, if it has the id again. Otherwise that node may be gone, or
// rest without having published its return.
func wasServerAway(loss highlander.LeaseEnd, holder highlander.Holder, members []highlander.Member) bool {
	isShared := false
	for _, m := range members {
		first, last := hooks.ServerReturnsIn(m.Hint)
		wasAway := last.After(loss.Time.Add(-leaseEndDelay)) && first.Before(holder.Since.Add(ReconnectTime))
		if m.Node == loss.Node && m.Node == holder.Node && !wasAway {
			return false
		}
		isShared = isShared || wasAway && Host(m.Node) != Host(loss.Node)
	}
	return isShared
}

// wasStoppedAfter reports whether the lease that followed a loss ended in a shutdown.
func wasStoppedAfter(loss highlander.LeaseEnd, history []highlander.LeaseEnd) bool {
	i := slices.Index(history, loss)
	return i > 0 && history[i-1].Reason == highlander.ReasonStopped && Host(history[i-1].Node) == Host(loss.Node)
}

// serverState describes the server that has caused a loss.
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
	return err == nil || jobset.IsCrontab(id.Checkpoint)
}

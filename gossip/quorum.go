package gossip

import (
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/sys/boottime"
)

// maxStopWithin stands for a time to stop that has no limit. Sums with it do not overflow.
const maxStopWithin = 365 * 24 * time.Hour

// Expires returns when the side with the quorum may take over, or the zero time if this node has no
// Config.Quorum.
func (l *clusterLease) Expires() time.Time {
	if l.agent.c.cfg.Quorum <= 1 {
		return time.Time{}
	}
	// Read lapseAt first: a lease gets its endedAt before a later lapseAt is published.
	stopAt := l.agent.lapseAt.Load()
	if endedAt := l.endedAt.Load(); endedAt != 0 {
		stopAt = endedAt
	}
	now := time.Now() // read first: a delay before the other clock is read makes the result earlier
	return now.Add(time.Duration(stopAt) + l.stopWithin - boottime.Now())
}

// finish ends the lease for a reason, unless it has ended. Expires no longer moves afterwards.
func (l *clusterLease) finish(err error) {
	l.endedAt.CompareAndSwap(0, min(l.agent.lapseAt.Load(), int64(boottime.Now())))
	l.Finish(err)
}

// carryOutQuorum ends the leases that have lapsed, extends the others, publishes that this node has stepped back,
// and sends the pings.
func (a *agent) carryOutQuorum(r coordinator.Ready) {
	for _, c := range r.Lapsed {
		if l := a.leases[c.Number]; l != nil {
			l.token.Store(c.Token) // if it is new, Acquire returns it only now that it has ended
			l.finish(highlander.ErrLeaseLost)
		}
	}
	a.lapseAt.Store(int64(a.node.LeasesLapseAt()))

	if r.SteadySince != 0 {
		a.update(func(s *state) { s.self.SteadySince = r.SteadySince })
		a.c.running.Go(a.c.updateMeta)
	}

	for _, p := range r.Ping {
		strain := a.node.Strain()
		a.c.sendPing(p, ping{Kind: pingRequest, SentAt: a.turnBegan, Starved: strain.IsStarved, HasLoss: strain.HasLoss})
	}
}

// sideLog logs when this node begins and ends to wait for other nodes, and what is wrong with its
// quorum. Only the agent's goroutine uses it.
type sideLog struct {
	cause     coordinator.WaitCause
	hadQuorum bool
	unsafe    string // the last result of quorumWarnings for this node

	// Of logOutsiders.
	checkedAt  time.Duration
	wasWaiting bool
}

// logOutsiders logs that free ids wait for a node outside this side. That scans the ids, so it is done
// once a second.
func (s *sideLog) logOutsiders(a *agent) {
	if a.c.cfg.Quorum <= 1 || a.node.Coordinator().Name != a.c.name || a.turnBegan-s.checkedAt < time.Second {
		return
	}
	s.checkedAt = a.turnBegan
	wait := a.node.Wait()
	isWaiting := wait.Cause == coordinator.HolderStopping
	if isWaiting && !s.wasWaiting {
		a.c.log.Info("free ids wait until an absent or unreachable node must have stopped its children", "for", a.timeLeft(wait))
	}
	s.wasWaiting = isWaiting
}

// timeLeft returns how long a wait lasts, in whole seconds.
func (a *agent) timeLeft(wait coordinator.Wait) time.Duration {
	return wait.Until.Sub(time.Unix(0, a.node.Clock())).Truncate(time.Second) + time.Second
}

func (s *sideLog) update(a *agent) {
	s.logOutsiders(a)
	wait, log := a.node.SideWait(), a.c.log
	if wait.Cause == s.cause {
		return
	}
	before := s.cause
	s.cause = wait.Cause

	switch {
	case wait.Cause == coordinator.BelowQuorum && s.hadQuorum:
		log.Warn("this node has lost its quorum; until it reaches more nodes, no child starts, and those that run stop within seconds",
			a.c.cfg.counted(), wait.Reached, "quorum", a.c.cfg.Quorum)
	case wait.Cause == coordinator.BelowQuorum:
		log.Info("no child starts until this node reaches its quorum", a.c.cfg.counted(), wait.Reached, "quorum", a.c.cfg.Quorum)
	case before == coordinator.BelowQuorum:
		s.hadQuorum = true
		log.Info("this node has its quorum", "quorum", a.c.cfg.Quorum)
	case wait.Cause == coordinator.SmallerSide:
		log.Warn("this node has lost more nodes than it still has, and waits before it takes over their ids", "for", a.timeLeft(wait))
	default:
		log.Info("this node no longer waits for the nodes that it has lost")
	}
}

// checkQuorum logs when the quorum of this node becomes unsafe among the members.
func (s *sideLog) checkQuorum(c *Cluster, members []coordinator.Peer) {
	reason := quorumWarnings(members)[c.name]
	if reason != "" && reason != s.unsafe {
		c.log.Warn("the quorum is unsafe, so a netsplit may start a second child; set it to more than half of the hosts on all nodes", "reason", reason)
	}
	s.unsafe = reason
}

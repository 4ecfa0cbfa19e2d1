package story

import (
	"slices"
	"time"

	"highlander"
)

// sickRule is the rule that a minute after a sickness began, the work runs on the sound hosts as if the sick
// host were dead. If the link goes down only rarely, the rule applies from the third cut instead, so the sick
// host may interrupt the work twice.
type sickRule struct{ *checker }

func (c sickRule) check() {
	if c.Sickness == nil {
		return
	}
	settled := Span{c.settledAt(), c.Quiet.To}
	if c.Sickness.Times > 0 {
		settled.To = last(c.Sickness.Cuts).To
	}
	if settled.length() <= 0 {
		return
	}

	lateTimeOut := c.firstConflictAtReturn(settled)
	for _, r := range c.Runs {
		switch {
		case c.mayTieWithSickHost(r.ID):
		case r.Process.Host != c.Sickness.Host && r.Cause == highlander.ErrConflict && lateTimeOut.contains(r.Told):
		case r.Process.Host == c.Sickness.Host && r.overlaps(settled):
			c.failf(r.ID, max(r.From, settled.From), "it runs on the sick host, which should be avoided from %s", clock(settled.From))
		case settled.contains(r.Told) && r.Cause != highlander.ErrShutdown && r.Cause != highlander.ErrMoved:
			c.failf(r.ID, r.Told, "it is stopped on the sound %v with %q", r.Process, r.Cause)
		}
	}
	for _, w := range c.program.Workers {
		if !c.mayTieWithSickHost(w.ID) {
			c.checkWorker(w, settled)
		}
	}
	for _, job := range c.program.Jobs {
		if !c.mayTieWithSickHost(job.ID) {
			c.checkTicks(job, settled)
		}
	}
	if crontab := c.program.Crontab; crontab != nil {
		for _, line := range crontab.Lines {
			c.checkTicks(line.Job, settled)
		}
	}
}

// firstConflictAtReturn returns the first moment after a cut in which a holder loses a conflict, or an empty span.
// Without a quorum, the oldest host returns as the coordinator, and its time-out of a holder can expire just
// before that holder has reconnected: see the known limits in docs/design/embedded-protocol.md. That takes a
// coincidence, so only the first such moment of a story is accepted.
func (c sickRule) firstConflictAtReturn(settled Span) Span {
	if c.cluster.NoQuorum && c.Sickness.Host == hosts[0] {
		for _, cut := range c.Sickness.Cuts {
			returning := Span{cut.To, cut.To + noticeTime}
			isStopped := func(r *Run) bool { return r.Cause == highlander.ErrConflict && returning.contains(r.Told) }
			if settled.overlaps(returning) && slices.ContainsFunc(c.Runs, isStopped) {
				return returning
			}
		}
	}
	return Span{}
}

// mayTieWithSickHost reports whether a spread id went to the sick host soon after its previous move. The nodes that
// gave the id up still go last then, as the sick host does: see "A sick host" in docs/reference/placement.md.
func (c sickRule) mayTieWithSickHost(id string) bool {
	leases := slices.CompactFunc(slices.Clone(c.runs[id]), func(a, b *Run) bool { return a.Token == b.Token })
	for i := 1; i < len(leases) && c.childOf(id).Placement.Spread; i++ {
		moved, next := leases[i-1], leases[i]
		isSoon := min(moved.Process.Stopping, next.LeaseSince) <= moved.LeaseSince+goLastTime
		if isSoon && next.Process.Host == c.Sickness.Host && next.LeaseSince > c.Sickness.Cuts[1].From {
			return true
		}
	}
	return false
}

// settledAt returns the time from which the rule applies: a minute after the first cut or the start of the
// third cut, whichever is later. It returns [Never] if there are fewer than three cuts.
func (c sickRule) settledAt() time.Duration {
	cuts := c.Sickness.Cuts
	if len(cuts) < 3 {
		return Never
	}
	return max(cuts[0].From+time.Minute, cuts[2].From)
}

// checkWorker requires that no gap between the runs of a worker is longer than a hand-over.
func (c sickRule) checkWorker(w Worker, settled Span) {
	for _, gap := range c.gapsOf(w.ID, settled) {
		if gap.length() > handOverTime {
			c.failf(w.ID, gap.From, "it does not run for %v beside the sick host", gap.length())
		}
	}
}

// checkTicks requires that each tick starts in time. A tick is exempt if it is due during the restart of a
// process, or during a run that started before the settled span.
func (c sickRule) checkTicks(job Job, settled Span) {
	delay := handOverTime
	if isOldest := c.Sickness.Host == hosts[0]; isOldest && c.cluster.NoQuorum {
		// The sick host becomes the coordinator again whenever it returns, so in each cut, saves wait until it
		// has timed out.
		delay += lapseTime
	}
	for tick := job.tickAfter(settled.From); tick+delay < settled.To; tick += job.Every {
		due := Span{tick, tick + delay}
		hasStarted := slices.ContainsFunc(c.runs[job.ID], func(r *Run) bool { return r.Tick == tick && due.contains(r.From) })
		isRestarting := slices.ContainsFunc(c.Processes, func(p *Process) bool { return Span{p.Stopping, p.To}.overlaps(due) })
		isCatchingUp := slices.ContainsFunc(c.runsBefore(job.ID, settled.From), func(r *Run) bool { return r.contains(tick) })
		if !hasStarted && !isRestarting && !isCatchingUp {
			c.failf(job.ID, tick, "the tick has not started by %s beside the sick host", clock(due.To))
		}
	}
}

package story

import (
	"cmp"
	"slices"
	"time"

	"highlander"
)

// turn returns how long a node on which a worker is faulty keeps its id; [Never] if it need not
// give it up.
func (w Worker) turn() time.Duration {
	switch w.Fault.Symptom {
	case Fails:
		if w.Restart != highlander.Temporary && w.TreeBackoff == 0 && w.Fault.After < stableAfter {
			return time.Duration(w.maxRestarts()+1) * w.Fault.After
		}
	case FailsCheck, Hangs:
		interval := cmp.Or(w.Health.Interval, highlander.DefaultHealthInterval)
		check := interval + cmp.Or(w.Health.Timeout, highlander.DefaultHealthTimeout)
		retries := time.Duration(cmp.Or(w.Health.Retries, highlander.DefaultHealthRetries))
		return max(w.Fault.After, w.Health.StartPeriod) + retries*check + w.StopTime
	}
	return Never
}

// turn returns how long a node on which a job is faulty keeps its id.
func (j Job) turn() time.Duration {
	attempt := max(j.Fault.After, j.Timeout+j.StopTime)
	tick := attempt
	for n := 1; n <= j.Retries; n++ {
		tick += j.retryPause(n) + attempt
	}
	return (failedTickLimit + 1) * j.tickAfter(tick)
}

// checkFaulty applies to a child that is faulty on some replicas and sound on another. turn is how
// long a faulty one keeps it, and idle the time between two of its runs.
func (c restRule) checkFaulty(child Child, turn, idle time.Duration) {
	hasSoundNode := slices.ContainsFunc(c.survivors(child), func(p *Process) bool {
		return child.isSoundOn(p) && p.From <= c.Quiet.From
	})
	endedByOthers := slices.ContainsFunc(c.Processes, func(p *Process) bool {
		return p.GaveUpOn != "" && p.GaveUpOn != child.ID && p.To > c.Quiet.From
	})
	if turn == Never || !hasSoundNode || endedByOthers {
		return
	}

	faulty := len(filter(c.Processes, func(p *Process) bool {
		life := Span{p.Launched, p.To}
		if p.GaveUpOn != "" {
			life.To += restartDelay
		}
		return !child.isSoundOn(p) && life.contains(c.Quiet.From)
	}))
	c.checkFindsSoundNode(child, time.Duration(faulty+1)*(turn+yieldTime+handOverTime), idle)
	c.checkReturnsAreRare(child, faulty)
}

func (c Child) isSoundOn(p *Process) bool { return c.Fault.on(p.Replica) == Healthy }

// checkFindsSoundNode limits how long faulty nodes can keep a child from a sound one. In a round,
// each of them has one turn.
func (c restRule) checkFindsSoundNode(child Child, round, idle time.Duration) {
	if round > failedLastTime { // the first of them no longer goes last when the round ends
		return
	}

	// At first, the sound node may go last too.
	goesLast := goLastTime
	if slices.ContainsFunc(c.survivors(child), func(p *Process) bool { return child.isSoundOn(p) && c.hasFailedOn(child, p.Host) }) {
		goesLast = failedLastTime
	}
	limit := c.cluster.ttl() + max(goesLast, (failedTickLimit+1)*idle) + round

	since := Never // the start of the faulty runs that no sound one has followed yet
	for _, r := range c.runs[child.ID] {
		if child.isSoundOn(r.Process) {
			since = Never
			continue
		}
		since = min(since, max(r.From, c.Quiet.From))
		if r.From > since+limit {
			c.failf(child.ID, r.From, "since %s it has run only where it is faulty, though a sound node waits", clock(since))
			return
		}
	}
}

func (c restRule) hasFailedOn(child Child, host Host) bool {
	return slices.ContainsFunc(c.runs[child.ID], func(r *Run) bool { return r.Process.Host == host && r.isFailure() })
}

// checkReturnsAreRare limits how often faulty nodes take a child back from a sound one: each
// goes last for ten minutes after each turn.
func (c restRule) checkReturnsAreRare(child Child, faulty int) {
	allowed := faulty * (1 + int(c.Quiet.length()/failedLastTime))
	returns := 0
	runs := c.runs[child.ID]
	for i := 1; i < len(runs); i++ {
		if r := runs[i]; r.LeaseSince > c.Quiet.From && child.isSoundOn(runs[i-1].Process) && !child.isSoundOn(r.Process) {
			if returns++; returns > allowed {
				c.failf(child.ID, r.From, "it has left a sound node for a faulty one %d times", returns)
				return
			}
		}
	}
}

//go:build linux

package lab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

const (
	// settleWithin is how long a cluster may take to come to exactly one child, once
	// nothing is broken any more. Where leases run out, that comes on top of the TTL.
	settleWithin = 5 * time.Second
	// quorumWait is how long the side with the quorum may wait for a silent node, beyond the
	// child's time to stop.
	quorumWait = 6 * time.Second
	// stallAllowance is what a machine that has stalled may add to that.
	stallAllowance = 5 * time.Second
	// meetWithin is how long after a fault nodes may still take each other for dead.
	meetWithin = 3 * time.Second
	// orphanWithin is how long a child may outlive its highlander: the guard
	// has to notice, look at /proc, and kill.
	orphanWithin = 2 * time.Second
	// guardWithin is how long a child may outlive its guard.
	guardWithin = 2 * time.Second
	// exitWithin is how long highlander may take to end after SIGTERM, beyond its
	// child's time to stop.
	exitWithin = 5 * time.Second
	// giveUpWithin is how much longer it may take while it tries to release its lease, and to
	// end its session, on a server that is away.
	giveUpWithin = hooks.StopTimeout
	// frozenFor is how long highlander must have been frozen before its child may
	// be killed unwarned: until that moment highlander itself would warn it.
	frozenFor = 800 * time.Millisecond
	// wokenFor is how long after a freeze it may still cost a child its warning, beyond
	// the child's time to stop: highlander wakes too late to send SIGTERM in time, and
	// the guard kills the child at the deadline.
	wokenFor = 500 * time.Millisecond
	// termLoggedWithin is how late a child may write down its SIGTERM, which makes its
	// time to stop seem shorter than Shutdown.
	termLoggedWithin = 300 * time.Millisecond
	// termSentWithin is how late a busy machine may send the SIGTERM for a lease that runs out.
	// The SIGKILL is on time all the same.
	termSentWithin = 500 * time.Millisecond
)

// Violation is a promise that was broken.
type Violation struct {
	suite.Violation
	At time.Duration
}

// The rules.
var (
	RuleLedger    = suite.Rule{Kind: suite.Safety, Name: "the ledger is whole"}
	RuleOne       = suite.Rule{Kind: suite.Safety, Name: "never two children"}                             // where leases run out, and with a quorum
	RuleCutOff    = suite.Rule{Kind: suite.Safety, Name: "two children only where the holder was cut off"} // with ride-out
	RuleOverlap   = suite.Rule{Kind: suite.Safety, Name: "two children only while the network was broken or a node frozen"}
	RuleTokens    = suite.Rule{Kind: suite.Safety, Name: "tokens grow in the order of the starts"}
	RuleOrphan    = suite.Rule{Kind: suite.Safety, Name: "no child outlives its highlander"}
	RuleLeft      = suite.Rule{Kind: suite.Safety, Name: "nothing is left behind"}
	RuleAlive     = suite.Rule{Kind: suite.Safety, Name: "highlander does not end by itself"}
	RuleTickOnce  = suite.Rule{Kind: suite.Safety, Name: "no tick starts twice"}
	RuleTickSaved = suite.Rule{Kind: suite.Safety, Name: "a tick is saved before it starts"}

	RuleRidden     = suite.Rule{Kind: suite.Waits, Name: "an outage of the server alone stops no child"} // with ride-out
	RuleKept       = suite.Rule{Kind: suite.Waits, Name: "a slow or full server stops no child"}         // if the lease covers the delay
	RuleLogins     = suite.Rule{Kind: suite.Waits, Name: "a slow, full or frozen server gets few logins"}
	RuleBack       = suite.Rule{Kind: suite.Waits, Name: "work is back within seconds of the server"}
	RuleSettled    = suite.Rule{Kind: suite.Waits, Name: "exactly one child once nothing is broken"}
	RuleServed     = suite.Rule{Kind: suite.Waits, Name: "the larger side of a split has a child"}
	RuleLarger     = suite.Rule{Kind: suite.Waits, Name: "the larger side is kept"}
	RuleWarned     = suite.Rule{Kind: suite.Waits, Name: "SIGTERM before SIGKILL"}
	RuleExit       = suite.Rule{Kind: suite.Waits, Name: "highlander ends when it is told to"}
	RuleCounts     = suite.Rule{Kind: suite.Waits, Name: "the counts of a job match its runs"}
	RuleNoneMissed = suite.Rule{Kind: suite.Waits, Name: "a rolling restart costs no tick"}
	RuleSick       = suite.Rule{Kind: suite.Waits, Name: "a sick host holds up the work no more than a dead one"}
	RuleNamed      = suite.Rule{Kind: suite.Waits, Name: "a sick host is named"}
	RuleUnmoved    = suite.Rule{Kind: suite.Waits, Name: "outages of the server move no work"}
)

// Check returns what was broken, in the order of time.
func Check(r Record) []Violation {
	c := checker{Record: r}
	c.children, c.grandchildren = lives(r.Ledger)
	c.ledger()
	switch {
	case r.RidesOut:
		c.overlaps(RuleCutOff)
		c.ridden()
	case r.TTL > 0 || r.HasQuorum:
		c.overlaps(RuleOne)
	default:
		c.overlaps(RuleOverlap)
	}
	c.tokens()
	c.settled()
	c.overloads()
	c.splits()
	c.warned()
	c.orphans()
	c.exits()
	slices.SortStableFunc(c.found, func(a, b Violation) int { return cmp.Compare(a.At, b.At) })
	return c.found
}

type checker struct {
	Record
	children, grandchildren []*life
	found                   []Violation
}

func (c *checker) report(rule suite.Rule, at time.Duration, format string, args ...any) {
	c.found = append(c.found, Violation{rule.Violationf("at %v: %s", at-c.Begin, fmt.Sprintf(format, args...)), at})
}

// settle is how long it may take to come to one child, in a span that begins
// with from.
func (c *checker) settle(from time.Duration) time.Duration {
	wait := c.TTL
	if c.HasQuorum {
		wait = quorumWait
	}
	return c.settleAfter(from, wait)
}

// settleAfter is settle for a cluster that first waits so long for a silent node.
func (c *checker) settleAfter(from, wait time.Duration) time.Duration {
	return c.stretch(Span{from, from + wait + settleWithin + c.Shutdown}).length()
}

// stretch adds the stalls of the machine to a span.
func (c *checker) stretch(s Span) Span {
	for _, stall := range c.Stalls {
		if s.overlaps(stall) {
			s.Until += stall.length()
		}
	}
	return s
}

// ledger checks that the lines of the ledger make sense.
func (c *checker) ledger() {
	known := map[int]bool{}
	for _, l := range c.Ledger {
		switch {
		case l.Entry == Start || l.Entry == Fork:
			known[l.PID] = true
			if l.Token == 0 {
				c.report(RuleLedger, l.At, "%v has no token", name(l))
			}
			if c.processOf(l) == nil {
				c.report(RuleLedger, l.At, "%v has no highlander", name(l))
			}
		case !known[l.PID]:
			c.report(RuleLedger, l.At, "%s by process %d, which never started", l.Entry, l.PID)
		}
	}
}

// overlaps checks that a child ran beside an earlier one only with an excuse.
func (c *checker) overlaps(rule suite.Rule) {
	for _, l := range c.children {
		if span, ok := l.overlapped(c.End); ok {
			if !c.excusesOverlap(l, span) {
				c.report(rule, l.start.At, "%v ran beside %s for %v", name(l.start), l.other, span.length())
			}
			continue
		}
		// The ticks may overlap although the lock was free.
		for _, other := range c.children {
			if other == l || other.start.At > l.start.At || other.last <= l.start.At {
				continue
			}
			if !c.excusesOverlap(l, Span{l.start.At, min(l.last, other.last)}) {
				c.report(rule, l.start.At, "%v had started %v before %v gave its last sign, and found the lock free", name(l.start), other.last-l.start.At, name(other.start))
			}
		}
	}
}

// tokens checks that each new lease has a larger token.
func (c *checker) tokens() {
	for i, l := range c.children[min(1, len(c.children)):] {
		last := c.children[i].start
		again := last.Node == l.start.Node && last.Token == l.start.Token // a restart under the same lease
		if l.start.Token > last.Token || again || c.excusesToken(l, Span{last.At, l.start.At}) {
			continue
		}
		c.report(RuleTokens, l.start.At, "%v has token %d, and %v had %d before", name(l.start), l.start.Token, name(last), last.Token)
	}
}

// settled checks that exactly one child ran in every calm.
func (c *checker) settled() {
	for i, calm := range c.Calms {
		rule, settled := RuleSettled, calm.From+c.settle(calm.From)
		if c.TTL > 0 && consistsOf(c.burstBefore(i), Kind.isRoutine) { // no node is dead, so no TTL has to pass
			rule, settled = RuleBack, calm.From+c.settleAfter(calm.From, 0)
		}
		if c.IsBusy || (Span{calm.From - stallAllowance, settled}).meets(c.Stalls) {
			settled += stallAllowance
		}
		at := Span{min(settled, calm.Until), calm.Until}
		var there []string
		steady := false
		for _, l := range c.children {
			if lived := l.lived(c.End); lived.overlaps(at) {
				there = append(there, name(l.start))
				steady = lived.From <= at.From && at.Until <= lived.Until
			}
		}
		if len(there) != 1 || !steady {
			c.report(rule, at.From, "%v after the last fault, from here to %v, there were [%s], want one all the time",
				at.From-calm.From, at.Until-c.Begin, strings.Join(there, " "))
		}
	}
}

// burstBefore returns the faults between a calm and the previous one.
func (c *checker) burstBefore(calm int) []Fault {
	burst := Span{c.Begin, c.Calms[calm].From}
	if calm > 0 {
		burst.From = c.Calms[calm-1].Until
	}
	return slices.DeleteFunc(slices.Clone(c.Faults), func(f Fault) bool { return !burst.has(f.From) })
}

// consistsOf says whether there are faults, and all are of certain kinds.
func consistsOf(faults []Fault, is func(Kind) bool) bool {
	return len(faults) > 0 && !slices.ContainsFunc(faults, func(f Fault) bool { return !is(f.Kind) })
}

// noChildEnded checks that no child ended in a span that begins with a fault.
func (c *checker) noChildEnded(rule suite.Rule, f Fault, span Span) {
	for _, l := range c.children {
		if span.has(l.dead) {
			c.report(rule, l.dead, "%v ended %v after fault %d began", name(l.start), l.dead-f.From, f.Number)
		}
	}
}

// splits checks the larger side of each split in two, if nothing else was broken.
func (c *checker) splits() {
	for _, f := range c.Faults {
		larger := f.larger()
		if larger == nil || !c.clean(f) {
			continue
		}
		horizon := f.Until + c.settle(f.Until)
		for _, o := range c.Faults {
			if o.From > f.Until {
				horizon = min(horizon, o.From)
			}
		}
		for _, p := range c.Processes {
			for _, told := range []time.Duration{p.Termed, p.Killed} {
				if told > f.Until {
					horizon = min(horizon, told) // the end of the lab
				}
			}
		}
		horizon = min(horizon, c.End)
		served := false
		for _, l := range c.children {
			if !slices.Contains(larger, l.start.Name()) || !l.lived(c.End).has(f.Until) {
				continue
			}
			served = true
			if until := l.lived(horizon).Until; until < horizon {
				c.report(RuleLarger, until, "%v, on the larger side of fault %d, ended %v after it was healed", name(l.start), f.Number, until-f.Until)
			}
		}
		if !served && f.length() > c.settle(f.From) {
			c.report(RuleServed, f.Until, "fault %d lasted %v, and no child ran on the side of %v at its end", f.Number, f.length(), larger)
		}
	}
}

// larger returns the larger side of a split in two, if there is one.
func (f Fault) larger() []string {
	if len(f.Sides) != 2 || len(f.Sides[0]) == len(f.Sides[1]) {
		return nil
	}
	return slices.MaxFunc(f.Sides, func(a, b []string) int { return cmp.Compare(len(a), len(b)) })
}

// clean says that nothing else was broken around a fault.
func (c *checker) clean(f Fault) bool {
	around := Span{f.From - c.settle(f.From), f.Until}
	if around.meets(c.Stalls) || (Span{f.Until, f.Until + c.settle(f.Until)}).meets(c.Stalls) {
		return false
	}
	return !slices.ContainsFunc(c.Faults, func(o Fault) bool {
		after := time.Second
		if o.Kind.mayOverlap() {
			after = meetWithin
		}
		return o.Number != f.Number && o.grow(after).overlaps(f.Span)
	})
}

// warned checks that each child that was killed had got SIGTERM, and the time to stop.
func (c *checker) warned() {
	for _, l := range c.children {
		if l.dead == 0 || l.stop != 0 || c.unwarned(l) {
			continue
		}
		had, least := l.dead-l.term, c.Shutdown-termLoggedWithin
		if c.IsBusy && c.mayHaveExpired(l) {
			least -= termSentWithin
		}
		switch {
		case l.term == 0 && l.dead-l.last >= least: // it did not get to say so
		case l.term == 0:
			c.report(RuleWarned, l.dead, "%v was killed and never got a SIGTERM", name(l.start))
		case had < least:
			c.report(RuleWarned, l.dead, "%v was killed %v after its SIGTERM; it has %v to stop", name(l.start), had, c.Shutdown)
		}
	}
}

// mayHaveExpired reports whether l may have been killed because its lease ran out.
func (c *checker) mayHaveExpired(l *life) bool {
	if c.TTL == 0 && !c.HasQuorum {
		return false
	}
	before := Span{l.dead - max(c.TTL, quorumWait), l.dead}
	return slices.ContainsFunc(c.Faults, func(f Fault) bool {
		return (f.Kind.mayOverlap() || f.Kind.hitsServer()) && f.overlaps(before)
	})
}

// unwarned says whether l could get no SIGTERM: highlander or its guard was killed, or
// highlander was frozen for too long to send it.
func (c *checker) unwarned(l *life) bool {
	if p := c.processOf(l.start); p != nil && p.Killed != 0 && p.Killed <= l.dead {
		return true
	}
	near := Span{l.dead - 2*time.Second, l.dead}
	if near.meets(c.Stalls) {
		return true
	}
	return slices.ContainsFunc(c.Faults, func(f Fault) bool {
		if !slices.Contains(f.Nodes, l.start.Name()) {
			return false
		}
		switch {
		case f.Kind == KillGuard:
			return f.grow(guardWithin).has(l.dead) // on a busy machine the signal is sent well after From
		case f.Kind.freezes():
			return (Span{f.From + frozenFor, f.Until + c.Shutdown + wokenFor}).has(l.dead)
		}
		return false
	})
}

// orphans checks that the guard left nothing behind.
func (c *checker) orphans() {
	for _, l := range slices.Concat(c.children, c.grandchildren) {
		p := c.processOf(l.start)
		switch {
		case p == nil || p.Exited == 0:
		case l.dead == 0:
			c.report(RuleOrphan, p.Exited, "%v was never seen to end", name(l.start))
		case l.dead > c.stretch(Span{p.Exited, p.Exited + orphanWithin}).Until:
			c.report(RuleOrphan, l.dead, "%v outlived highlander by %v", name(l.start), l.dead-p.Exited)
		}
	}
	for _, left := range c.Left {
		c.report(RuleLeft, c.End, "%s", left)
	}
}

// exits checks that highlander ended when it was told to, and only then.
func (c *checker) exits() {
	for _, p := range c.Processes {
		who := fmt.Sprintf("highlander of %s, process %d", p.Node, p.PID)
		switch {
		case p.Killed != 0:
		case p.Termed == 0 && p.Exited != 0:
			c.report(RuleAlive, p.Exited, "%s ended by itself: %s", who, p.How)
		case p.Termed != 0:
			has := c.Shutdown + exitWithin
			if slices.ContainsFunc(c.Faults, func(f Fault) bool { return f.Kind.hitsServer() && f.overlaps(Span{p.Termed, p.Termed + has}) }) {
				has += min(c.TTL, giveUpWithin)
			}
			for _, f := range c.Faults {
				if f.Kind.freezes() && slices.Contains(f.Nodes, p.Node) && f.Until > p.Termed {
					has += f.length()
				}
			}
			if exited, until := cmp.Or(p.Exited, c.End), c.stretch(Span{p.Termed, p.Termed + has}).Until; exited > until || p.Exited == 0 {
				c.report(RuleExit, exited, "%s got SIGTERM %v ago; it has %v to end", who, exited-p.Termed, until-p.Termed)
			}
		}
	}
}

// processOf returns the highlander under which a child started.
func (c *checker) processOf(start Line) *Process {
	var found *Process
	for i, p := range c.Processes {
		if p.Node == start.Name() && p.Started <= start.At {
			found = &c.Processes[i]
		}
	}
	return found
}

func name(l Line) string { return fmt.Sprintf("%s/%d", l.Node, l.PID) }

package story

import (
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

// ineligibleRule is the rule that status gives the error of the eligibility check while no process
// passes that check, and that each process takes the lease only once to record the error.
type ineligibleRule struct{ *checker }

func (c ineligibleRule) check() {
	for _, snapshot := range c.Snapshots {
		recently := Span{snapshot.At - 5*highlander.DefaultEligibilityInterval, snapshot.At}
		for _, child := range c.children {
			if !c.hasNoEligibleProcess(child, recently) {
				continue
			}
			problem, _ := problems.Assess(snapshot.Report, epoch.Add(snapshot.At)).ProblemOf(child.ID)
			s := status{snapshot.Status(child.ID), snapshot.At, problem}
			c.checkRecordedOnce(child, s)
			if c.mustHaveRecorded(child, s, recently) {
				c.checkProblem(s)
			}
		}
	}
}

// hasNoEligibleProcess reports whether the cluster was calm in a span, and had only ineligible processes.
func (c ineligibleRule) hasNoEligibleProcess(child Child, during Span) bool {
	isEligible := func(p *Process) bool { return p.overlaps(during) && child.isEligible(p.Replica) }
	return len(child.Ineligible) > 0 && !slices.ContainsFunc(c.Processes, isEligible) && c.isCalm(child.ID, during)
}

func (c ineligibleRule) checkRecordedOnce(child Child, s status) {
	next := map[string]time.Duration{} // by node; the history begins with the latest end
	for _, end := range s.History {
		at := end.Time.Sub(epoch)
		if again, ok := next[end.Node]; ok && c.hasNoEligibleProcess(child, Span{at, again}) {
			c.failf(child.ID, again, "%s is ineligible, and has taken the lease again", shortName(end.Node))
		}
		next[end.Node] = at
	}
}

// mustHaveRecorded reports whether some process has served throughout a span, and had a reason to
// record its error after the last eligible holder: it is new, or it must have noticed that holder.
func (c ineligibleRule) mustHaveRecorded(child Child, s status, during Span) bool {
	lastEligible := time.Duration(0)
	for _, p := range c.Processes {
		if child.isEligible(p.Replica) && p.From < s.at {
			lastEligible = max(lastEligible, p.To)
		}
	}
	isNoticed := c.wasLastHolderNoticed(child, s)
	return slices.ContainsFunc(c.Processes, func(p *Process) bool {
		return p.serving().covers(during) && (p.From >= lastEligible || isNoticed)
	})
}

// wasLastHolderNoticed reports whether the last eligible holder has had its lease for so long that each
// ineligible process has seen a lease older than minNoticedLease. The journal has only leases with a run.
func (c ineligibleRule) wasLastHolderNoticed(child Child, s status) bool {
	runs := c.runsBefore(child.ID, s.at)
	if len(runs) == 0 {
		return false
	}
	since := last(runs).LeaseSince
	held := Span{since, since + minNoticedLease + highlander.DefaultEligibilityInterval + noticeTime}
	ends := filter(s.History, func(end highlander.LeaseEnd) bool {
		at := end.Time.Sub(epoch)
		return at > since && (end.Reason != highlander.ReasonIneligible || end.Node == last(runs).Process.Node)
	})
	return len(ends) == 1 && ends[0].Time.Sub(epoch) > held.To && c.isCalm(child.ID, held)
}

func (c ineligibleRule) checkProblem(s status) {
	keepsFailure := s.Failure != nil && s.Failure.InRow > 0 // its node may have been a member at the time of the record
	if !keepsFailure && !strings.HasSuffix(s.problem.Text(), errNoMount.Error()) {
		c.failf(s.ID, s.at, "no process is eligible, but status shows %q", s.problem.Text())
	}
	if advice := s.problem.ForgetCommand(); advice != "" && !c.hasOnlyRecordsOfEndedProcesses(s) {
		c.failf(s.ID, s.at, "its processes are only ineligible, but status advises %q", advice)
	}
}

// hasOnlyRecordsOfEndedProcesses reports whether the records of processes that have come and gone fill the history.
// They may have displaced the record of a live process, which is how status knows that the id is still wanted.
func (c ineligibleRule) hasOnlyRecordsOfEndedProcesses(s status) bool {
	ofEnded := filter(s.History, func(end highlander.LeaseEnd) bool {
		isLive := func(p *Process) bool { return p.Node == end.Node && p.Stopping > s.at }
		return end.Reason == highlander.ReasonIneligible && !slices.ContainsFunc(c.Processes, isLive)
	})
	return len(ofEnded) >= historyLength
}

package story

import (
	"slices"
	"strings"

	"highlander"
	"highlander/internal/ops/problems"
)

// ineligibleRule is the rule that a process which never passes the eligibility check takes no lease, and that
// status gives the error of that check while the id has no holder.
type ineligibleRule struct{ *checker }

func (c ineligibleRule) check() {
	for _, snapshot := range c.Snapshots {
		for _, child := range c.children {
			if len(child.Ineligible) == 0 {
				continue
			}
			problem, _ := problems.Assess(snapshot.Report, epoch.Add(snapshot.At)).ProblemOf(child.ID)
			s := status{snapshot.Status(child.ID), snapshot.At, problem}
			c.checkHistory(child, s)
			if s.Holder.Node == "" && s.State != highlander.IDFinished && c.hasIneligibleProcess(child, s) {
				c.checkProblem(child, s)
			}
		}
	}
}

func (c ineligibleRule) checkHistory(child Child, s status) {
	for _, end := range problems.LeaseEnds(s.IDStatus) {
		if slices.ContainsFunc(c.Processes, func(p *Process) bool { return p.Node == end.Node && !child.isEligible(p.Replica) }) {
			c.failf(child.ID, end.Time.Sub(epoch), "%s is ineligible, but has taken the lease", shortName(end.Node))
		}
	}
}

// hasIneligibleProcess reports whether such a process has had the time to publish its error in a calm cluster.
func (c ineligibleRule) hasIneligibleProcess(child Child, s status) bool {
	recently := Span{s.at - highlander.DefaultEligibilityInterval, s.at}
	return c.isCalm(child.ID, recently) && slices.ContainsFunc(c.Processes, func(p *Process) bool {
		return !child.isEligible(p.Replica) && p.serving().covers(recently)
	})
}

func (c ineligibleRule) checkProblem(child Child, s status) {
	if !strings.HasSuffix(s.problem.Text(), errNoMount.Error()) {
		c.failf(child.ID, s.at, "it has no holder and a process is ineligible, but status shows %q", s.problem.Text())
	}
	if advice := s.problem.ForgetCommand(); advice != "" {
		c.failf(child.ID, s.at, "an ineligible process wants it, but status advises %q", advice)
	}
}

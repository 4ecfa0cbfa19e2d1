package story

import (
	"slices"

	"highlander/internal/ops/problems"
)

// clusterProblems are the problems that an embedded cluster must not show while all is well.
var clusterProblems = []problems.Kind{
	problems.WorkPaused, problems.Unreachable, problems.RanTwice, problems.ClosedPort, problems.UnsafeQuorum, problems.BadFolder,
}

// checkClusterStatus requires that status shows a netsplit on both of its sides, and no problem of
// the cluster at the end of the story, when all machines are back.
func (c *checker) checkClusterStatus() {
	for _, side := range c.Sides {
		want := problems.Unreachable
		if side.IsCutOff {
			want = problems.WorkPaused
		}
		if shown := side.problems(); !slices.ContainsFunc(shown, func(p problems.Problem) bool { return p.Kind == want }) {
			c.failf("", side.At, "a side of the netsplit does not show %q, but %v (error: %v)", want, shown, side.Err)
		}
	}

	end := last(c.Snapshots)
	for _, p := range end.problems() {
		if !c.cluster.isServer() && slices.Contains(clusterProblems, p.Kind) {
			c.failf("", end.At, "all machines work, but status shows %q", p)
		}
	}
}

func (s Snapshot) problems() []problems.Problem {
	return problems.Assess(s.Report, epoch.Add(s.At)).Problems
}

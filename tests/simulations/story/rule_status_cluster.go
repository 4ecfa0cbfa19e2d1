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
func (c statusRule) checkClusterStatus() {
	for _, side := range c.Sides {
		want := problems.Unreachable
		if side.IsCutOff {
			want = problems.WorkPaused
		}
		if !side.shows(want) || !c.cluster.NoQuorum && !side.shows(problems.NoSpareHost) {
			c.failf("", side.At, "a side of the netsplit does not show %q and %q, but %v (error: %v)", want, problems.NoSpareHost, side.problems(), side.Err)
		}
	}

	for _, s := range c.Snapshots {
		c.checkSpareHost(s)
	}

	c.checkNoClusterProblem()
}

func (c statusRule) checkNoClusterProblem() {
	end := last(c.Snapshots)
	for _, p := range end.problems() {
		if !c.cluster.isServer() && slices.Contains(clusterProblems, p.Kind) {
			c.failf("", end.At, "all machines work, but status shows %q", p)
		}
	}
}

// checkSpareHost requires a warning exactly while the machines that are up cannot lose another. Events
// bring back all machines but those without an idle process, whose replicas may leave for good.
func (c statusRule) checkSpareHost(s Snapshot) {
	recently := Span{s.At - silenceTime - mergeTime, s.At}
	machines, isSteady := map[int]bool{}, recently.From > 0 && s.Err == nil
	for _, p := range filter(c.Processes, func(p *Process) bool { return p.overlaps(recently) }) {
		machines[p.Host.machine()] = true
		isSteady = isSteady && p.serving().covers(recently)
	}
	isSteady = isSteady && !slices.ContainsFunc(c.Events, recently.overlaps)

	want := c.cluster.NoPorts && !c.cluster.NoQuorum && len(machines) <= quorum
	if got := s.shows(problems.NoSpareHost); isSteady && got != want {
		c.failf("", s.At, "replicas run on %d machines, but status shows %v", len(machines), s.problems())
	}
}

func (s Snapshot) shows(kind problems.Kind) bool {
	return slices.ContainsFunc(s.problems(), func(p problems.Problem) bool { return p.Kind == kind })
}

func (s Snapshot) problems() []problems.Problem {
	return problems.Assess(s.Report, epoch.Add(s.At)).Problems
}

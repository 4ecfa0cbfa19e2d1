package story

import (
	"slices"
	"strings"

	"highlander"
	"highlander/internal/ops/problems"
)

// checkCopies requires that the status of the crontab's name is true to the files of the running
// processes, and names the hosts.
func (c statusRule) checkCopies(s status) {
	running, isSteady := c.steadyProcesses(s)
	i := slices.IndexFunc(running, func(p *Process) bool { return p.Node == s.Holder.Node })
	if !isSteady || i < 0 {
		return
	}

	holder := running[i]
	bad := filter(running, func(p *Process) bool { return p.copyAt(s.at).Bad })
	active := c.program.Crontab.idsIn(holder.copyAt(s.at).Version) // an edited line has another id
	differs := func(p *Process) bool { return !slices.Equal(c.program.Crontab.idsIn(p.copyAt(s.at).Version), active) }

	want, named := []problems.Kind{"", problems.Interrupted, problems.NoStandby}, []*Process(nil)
	switch {
	case slices.Contains(bad, holder):
		want, named = []problems.Kind{problems.Stuck}, []*Process{holder}
	case len(bad) > 0:
		want, named = []problems.Kind{problems.BadCrontab}, bad
	case len(active) == 0:
		want, named = []problems.Kind{problems.EmptyCrontab}, []*Process{holder}
	case slices.ContainsFunc(running, differs):
		want, named = []problems.Kind{problems.CopiesDiffer}, running
	}

	words := strings.FieldsFunc(s.problem.Detail, func(r rune) bool { return strings.ContainsRune(" ,;:", r) })
	isOmitted := func(p *Process) bool { return !slices.Contains(words, problems.Host(p.Node)) }
	moreUrgent := []problems.Kind{problems.CrashLoop, problems.HeldTwice, problems.Unsteady, problems.Paused}
	if c.isStuckOnCheck(s) {
		moreUrgent = append(moreUrgent, problems.Stuck)
	}
	if !slices.Contains(moreUrgent, s.problem.Kind) && (!slices.Contains(want, s.problem.Kind) || slices.ContainsFunc(named, isOmitted)) {
		c.failf(crontabName, s.at, "the copies of the crontab call for %q on %v, but status shows %q", want[0], named, s.problem.Text())
	}
}

// steadyProcesses returns the processes that run at a snapshot, and whether the cluster has had the
// time to learn of their last change. A process that has died in a rest stays listed, with its copy,
// until its session expires.
func (c statusRule) steadyProcesses(s status) (running []*Process, isSteady bool) {
	recently := Span{s.at - handOverTime, s.at}
	running = filter(c.Processes, func(p *Process) bool { return p.overlaps(recently) })
	hasChanged := func(p *Process) bool {
		return !p.serving().covers(recently) || p.copyAt(s.at).From > recently.From
	}
	isCalm := c.isCalm(crontabName, recently) && len(c.deadRestingNodes(recently)) == 0
	isSteady = c.program.Crontab != nil && isCalm && !slices.ContainsFunc(running, hasChanged)
	return running, isSteady && s.Holder.Since.Sub(epoch) < recently.From
}

// isStuckOnCheck reports whether the status of the crontab's name is "stuck" because the holder fails its
// eligibility check. The journal must confirm that the holder's host has lost its mount.
func (c statusRule) isStuckOnCheck(s status) bool {
	sinceLastCheck := Span{s.at - highlander.DefaultEligibilityInterval - noticeTime, s.at}
	return s.problem.Kind == problems.Stuck && slices.ContainsFunc(c.Processes, func(p *Process) bool {
		return p.Node == s.Holder.Node && c.isUnmounted(p.Host, sinceLastCheck)
	})
}

// isStuckOnBadCopy reports whether the status of the crontab's name shows that the file of its holder is bad.
func (c statusRule) isStuckOnBadCopy(s status) bool {
	hasBadCopy := func(p *Process) bool { return p.Node == s.Holder.Node && p.copyAt(s.at).Bad }
	return s.ID == crontabName && s.problem.Kind == problems.Stuck && slices.ContainsFunc(c.Processes, hasBadCopy)
}

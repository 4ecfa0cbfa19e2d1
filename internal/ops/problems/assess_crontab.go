package problems

import (
	"fmt"
	"slices"
	"strings"

	"highlander"
	"highlander/internal/crontab/jobset"
)

// The warnings about the copies of a crontab show at once, and so also during a rollout. A delay
// would hide a forgotten host from the operator who checks right after an edit.

// maxVersions is how many different copies a warning lists.
const maxVersions = 5

// crontabCopies has the copies of each crontab by its name. Crontabs without a name are under "".
type crontabCopies map[string][]nodeCopy

// nodeCopy is the copy of a crontab on one node.
type nodeCopy struct {
	jobset.Copy
	node string
}

func (c nodeCopy) isBad() bool   { return c.Bad }
func (c nodeCopy) isEmpty() bool { return c.Jobs == 0 }

// copiesIn returns the copies on the nodes that are heard from. A node that tells of none, as one of
// an earlier release, does not count.
func copiesIn(report highlander.Report) crontabCopies {
	copies := crontabCopies{}
	for _, m := range report.Members {
		if c, found := jobset.CopyOn(m); found && m.SilentSince.IsZero() {
			copies[c.Name] = append(copies[c.Name], nodeCopy{c, m.Node})
		}
	}
	return copies
}

// problemOf returns the warning about the copies of the crontab that has an id as its name, or the
// zero value.
func (c crontabCopies) problemOf(id highlander.IDStatus) Problem {
	copies := c[id.ID]
	versions := describeVersions(copies, id.Holder.Node)
	bad := hostsWith(copies, nodeCopy.isBad)
	isActiveAndEmpty := func(c nodeCopy) bool { return c.node == id.Holder.Node && c.isEmpty() }

	var p Problem
	switch {
	case bad != "":
		p = Problem{Kind: BadCrontab, Detail: "on " + bad + ": " + badFileDetail}
	case slices.ContainsFunc(copies, isActiveAndEmpty):
		p = Problem{Kind: EmptyCrontab, Detail: "on " + Host(id.Holder.Node) + ": no job runs"}
	case versions != "":
		return Problem{Kind: CopiesDiffer, Detail: versions}
	}
	if versions != "" {
		p.Detail += "; " + versions
	}
	return p
}

const badFileDetail = "the file cannot be loaded, and the log there says why"

// problemsOfUnnamed returns the warnings about crontabs without a name. They have no id, and
// nothing says which of them should be alike.
func (c crontabCopies) problemsOfUnnamed() []Problem {
	var problems []Problem
	if hosts := hostsWith(c[""], nodeCopy.isBad); hosts != "" {
		problems = append(problems, Problem{Kind: BadCrontab, Severity: Warning, Subject: hosts, Detail: badFileDetail})
	}
	if hosts := hostsWith(c[""], nodeCopy.isEmpty); hosts != "" {
		problems = append(problems, Problem{Kind: EmptyCrontab, Severity: Warning, Subject: hosts, Detail: "no job runs there"})
	}
	return problems
}

// describeVersions says which hosts have which copy, the active one first. It returns "" if all
// copies are alike.
func describeVersions(copies []nodeCopy, holder string) string {
	var versions []nodeCopy // the first copy with each digest
	if i := slices.IndexFunc(copies, func(c nodeCopy) bool { return c.node == holder }); i >= 0 {
		versions = append(versions, copies[i])
	}
	for _, c := range copies {
		if !slices.ContainsFunc(versions, func(v nodeCopy) bool { return v.Digest == c.Digest }) {
			versions = append(versions, c)
		}
	}
	if len(versions) < 2 {
		return ""
	}

	var parts []string
	for _, v := range versions[:min(len(versions), maxVersions)] {
		label := "copy"
		if v.node == holder {
			label = "active copy"
		}
		hosts := hostsWith(copies, func(c nodeCopy) bool { return c.Digest == v.Digest })
		parts = append(parts, fmt.Sprintf("%s %s (%s) on %s", label, v.Digest, countJobs(v.Jobs), hosts))
	}
	if len(versions) > maxVersions {
		parts = append(parts, fmt.Sprintf("and %d more", len(versions)-maxVersions))
	}
	return strings.Join(parts, "; ")
}

// hostsWith lists the hosts whose copy matches. It returns "" if there is none.
func hostsWith(copies []nodeCopy, matches func(nodeCopy) bool) string {
	var nodes []string
	for _, c := range copies {
		if matches(c) {
			nodes = append(nodes, c.node)
		}
	}
	return listHosts(nodes)
}

func countJobs(n int) string {
	if n == 1 {
		return "1 job"
	}
	return fmt.Sprintf("%d jobs", n)
}

// moreUrgent returns the more urgent of two problems, each of which may be the zero value.
func moreUrgent(a, b Problem) Problem {
	if a.Kind == "" || (b.Kind != "" && slices.Index(byUrgency, b.Kind) < slices.Index(byUrgency, a.Kind)) {
		return b
	}
	return a
}

// CrontabProblems returns the pauses and the problems with the files of the crontabs that have the given
// names, or of all crontabs if there are no names. These are not the problems of any one job.
func (a Assessment) CrontabProblems(names []string) []Problem {
	var problems []Problem
	if len(names) == 0 {
		problems = a.copies.problemsOfUnnamed()
	}
	for _, id := range a.IDs {
		p := a.byID[id.ID]
		isWanted := len(names) == 0 || slices.Contains(names, id.ID)
		if isWanted && a.isCrontab(id) && slices.Contains([]Kind{Stuck, Paused, BadCrontab, EmptyCrontab, CopiesDiffer}, p.Kind) {
			problems = append(problems, p)
		}
	}
	return problems
}

// isCrontab reports whether an id is the name of a crontab. A crontab that has always been empty has no checkpoint.
func (a Assessment) isCrontab(id highlander.IDStatus) bool {
	return jobset.IsCrontab(id.Checkpoint) || len(a.copies[id.ID]) > 0
}

package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/jobset"
)

const (
	// maxLinesPerKind is how many problems of one kind are listed. Further ones share a line.
	maxLinesPerKind = 20

	// maxLineNumbers is how many lines of a crontab a shared line names.
	maxLineNumbers = 12

	// followTime is how long the jobs of a crontab may take to follow its name to another node.
	followTime = 10 * time.Second
)

// Assessment says whether the work of a cluster is being done.
type Assessment struct {
	// IDs are those that were assessed. The jobs of a named crontab have the next holder of that
	// name: no node waits for such a job itself.
	IDs []highlander.IDStatus

	// Problems has the most urgent and the latest first. It is not nil.
	Problems []Problem

	byID   map[string]Problem
	pause  highlander.Pause
	copies crontabCopies
	cutOff string // see cutOffHosts
}

// Assess decides what the problems are, for "highlander status", "highlander cron list", the page
// and the metrics.
func Assess(report highlander.Report, now time.Time) Assessment {
	crontabs := map[string]highlander.IDStatus{}
	for _, id := range report.IDs {
		if jobset.IsCrontab(id.Checkpoint) {
			crontabs[id.ID] = id
		}
	}

	a := Assessment{IDs: slices.Clone(report.IDs), byID: map[string]Problem{}, pause: report.Pause, cutOff: cutOffHosts(report)}
	cluster := clusterStateOf(report)
	a.copies = copiesIn(report)
	revisions := revisionStatesIn(report)
	blockers := sync.OnceValue(func() blockingRuns { return blockingRunsIn(report.IDs) }) // it decodes all jobs again
	all := slices.Concat(cluster.problems(), problemsOfMembers(report.Members), a.copies.problemsOfUnnamed())
	for i := range a.IDs {
		id := &a.IDs[i]
		if len(crontabs) > 0 {
			name, isNamed := crontabs[cronline.OriginOf(id.Checkpoint).Crontab]
			if id.Holder.Node != "" && id.Holder.Next == "" {
				id.Holder.Next = name.Holder.Next
			}
			if isNamed && isInTransit(*id, name, now) {
				continue
			}
		}

		ofNodes := moreUrgent(a.copies.problemOf(*id), revisions.problemOf(*id, now))
		if p := cluster.explain(*id, moreUrgent(problemOf(*id, now), ofNodes)); p.Kind != "" {
			p.Subject, p.Count, p.Severity = id.ID, 1, p.Kind.severity()
			origin := cronline.OriginOf(id.Checkpoint)
			p.Source, p.crontab = origin.Source, origin.Crontab
			p.isFailedReload = p.Kind == Stuck && a.isCrontab(*id)
			_, isInNamedCrontab := crontabs[p.crontab]
			p.mayBeRetired = p.Kind == NoHolder && !isInNamedCrontab && !cluster.isPaused(*id, p.Kind)
			if isAboutQueue(p, *id) {
				p = blockers().explain(p, *id)
			}
			a.byID[id.ID] = p
			all = append(all, p)
		}
	}
	a.Problems = summarize(a.addCrontabPauses(all, crontabs))
	return a
}

// isInTransit reports whether a job is ending its last run after it has left its crontab, or has only
// just lost its holder: the holder of the name is about to take it over, or to retire it. A job that
// was released after a failure is backing off instead.
func isInTransit(job, name highlander.IDStatus, now time.Time) bool {
	if job.Holder.Node != "" {
		return jobset.IsRemoved(name.Checkpoint, job.ID)
	}
	hasJustEnded := len(job.History) > 0 && now.Sub(job.History[0].Time) < followTime
	return name.Holder.Node != "" && hasJustEnded && !isFailure(job.History[0])
}

// ProblemOf returns the most urgent problem of an id, if it has any.
func (a Assessment) ProblemOf(id string) (Problem, bool) {
	p, found := a.byID[id]
	return p, found
}

// Severity returns that of the worst problem. A cluster without ids does no work, which is an [Error].
func (a Assessment) Severity() Severity {
	switch {
	case len(a.IDs) == 0:
		return Error
	case len(a.Problems) == 0:
		return OK
	}
	return a.Problems[0].Severity
}

// summarize sorts problems, and lets many alike share a line.
func summarize(all []Problem) []Problem {
	type groupKey struct {
		kind   Kind
		cause  string
		output string
	}
	groups := map[groupKey][]Problem{}
	for _, p := range all {
		key := groupKey{p.Kind, cmp.Or(p.cause, p.Detail), p.Output}
		groups[key] = append(groups[key], p)
	}

	byKind := map[Kind][]Problem{}
	for key, group := range groups {
		if len(group) > maxNamed {
			group = []Problem{merge(group, key.cause, key.output)}
		}
		byKind[key.kind] = append(byKind[key.kind], group...)
	}

	problems := []Problem{}
	for _, kind := range byUrgency {
		lines := byKind[kind]
		slices.SortFunc(lines, func(a, b Problem) int { return cmp.Or(b.Since.Compare(a.Since), cmp.Compare(a.Subject, b.Subject)) })
		if len(lines) > maxLinesPerKind+maxNamed {
			lines = append(lines[:maxLinesPerKind], merge(lines[maxLinesPerKind:], "for various reasons", ""))
		}
		problems = append(problems, lines...)
	}
	return problems
}

// merge returns one problem for a group. Like a shared line of the news, it has the earliest time.
func merge(group []Problem, detail, output string) Problem {
	merged := Problem{Kind: group[0].Kind, Severity: group[0].Severity, Detail: detail, Output: output, isFailedReload: true}
	for _, p := range group {
		merged.Count += p.Count
		merged.mayBeRetired = merged.mayBeRetired || p.mayBeRetired
		merged.isFailedReload = merged.isFailedReload && p.isFailedReload
		if !p.Since.IsZero() && (merged.Since.IsZero() || p.Since.Before(merged.Since)) {
			merged.Since = p.Since
		}
	}
	merged.Subject = fmt.Sprintf("%s (%s)", countIDs(merged.Count), nameMembers(group))
	return merged
}

// nameMembers returns the line numbers of a group that is all in one crontab, or else its first ids.
func nameMembers(group []Problem) string {
	var names []string
	crontab := group[0].crontab
	if crontab == "" || slices.ContainsFunc(group, func(p Problem) bool { return p.crontab != crontab || p.Line == 0 }) {
		for _, p := range group[:maxNamed] {
			names = append(names, WithLine(p.Subject, p.Line))
		}
		return strings.Join(names, ", ") + ", ..."
	}

	for _, p := range slices.SortedFunc(slices.Values(group), func(a, b Problem) int { return a.Line - b.Line }) {
		names = append(names, strconv.Itoa(p.Line))
	}
	if len(names) > maxLineNumbers {
		names = append(names[:maxLineNumbers], "...")
	}
	return crontab + ", lines " + strings.Join(names, ", ")
}

// WithLine returns a text such as "report (line 12)", or only the id if it has no line in a crontab.
func WithLine(id string, line int) string {
	if line == 0 {
		return id
	}
	return fmt.Sprintf("%s (line %d)", id, line)
}

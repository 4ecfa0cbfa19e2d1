package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
)

const (
	// maxLinesPerKind is how many problems of one kind are listed separately. If there are more than maxNamed
	// further problems, they are merged into one.
	maxLinesPerKind = 20

	// maxLineNumbers is how many crontab line numbers the subject of a merged problem lists.
	maxLineNumbers = 12

	// followTime is how long a job may be without a holder while its crontab moves to another node, before that
	// counts as a problem.
	followTime = 10 * time.Second
)

// Assessment says whether the work of a cluster is being done.
type Assessment struct {
	// IDs has the ids of the report. For a job of a named crontab, Holder.Next is copied from the crontab's own
	// id, because standbys wait for the crontab and not for its individual jobs.
	IDs []highlander.IDStatus

	// Problems is sorted by urgency, and then by time with the latest first. It is never nil.
	Problems []Problem

	byID   map[string]Problem
	pause  highlander.Pause
	copies crontabCopies
	cutOff string // the hosts on the inspected side of a netsplit, if they lack a quorum

	sets      map[string]*setState
	setByJob  map[string]string
	setEvents []Change
}

// Assess finds the problems in a cluster report. "highlander status", "highlander cron list", the web page, the
// metrics and the messages all use it, so that they agree. The id of a set must precede its jobs, as in any sorted report.
func Assess(report highlander.Report, now time.Time) Assessment {
	crontabs := crontabsIn(report.IDs)
	members := membersOf(report.Members)
	a := Assessment{IDs: slices.Clone(report.IDs), byID: map[string]Problem{}, pause: report.Pause, cutOff: cutOffHosts(members, report.Missing)}
	cluster := clusterStateOf(report, members)
	a.copies = copiesIn(members)
	revisions := revisionStatesIn(members)
	work := workNodesIn(members)
	checks := failedChecksIn(members)
	// The runs that queued jobs wait for are listed only on demand, because that decodes the checkpoints of all
	// jobs again.
	blockers := sync.OnceValue(func() blockingRuns { return blockingRunsIn(report.IDs) })
	all := slices.Concat(cluster.problems(), problemsOfMembers(members), a.copies.problemsOfUnnamed())
	setJobs := a.addSets(now)
	for i := range a.IDs {
		id := &a.IDs[i]
		if set := a.sets[a.setByJob[id.ID]]; set != nil { // the set's id sorts first, so its problem is known
			followStandby(id, set.id)
			if p := set.problemOfJob(*id, setJobs[id.ID], a.byID[set.id.ID], cluster, members, now); p.Kind != "" {
				p.Subject, p.Count, p.Severity = id.ID, 1, p.Kind.severity()
				a.byID[id.ID], all = p, append(all, p)
			}
			continue
		}

		var crontab highlander.IDStatus // the id of the named crontab that contains this job, if any
		var isInNamedCrontab bool
		if len(crontabs) > 0 { // spares decoding every checkpoint
			crontab, isInNamedCrontab = crontabs[cronline.OriginOf(id.Checkpoint).Crontab]
		}
		followStandby(id, crontab)
		if isInNamedCrontab && isInTransit(*id, crontab, now) {
			continue
		}

		// The rules for the id's own state come first, because they alone show whether a job is held back.
		p := mostUrgent(
			checks.holderProblem(*id),
			folderProblem(*id, members),
			problemOf(*id, now),
			runLeftBehind(*id, crontab, now),
			interruptionProblem(*id, members, now),
		)
		if isHeldBack := p.Kind == Overdue || p.Kind == LongQueued; isHeldBack && checks.failsOnHolder(crontab) {
			continue // the crontab's own problem already explains the delay
		}
		p = mostUrgent(p,
			work.problemOf(id.ID, now),
			rivalProblem(*id, members, now),
			a.copies.problemOf(*id),
			revisions.problemOf(*id, now),
			a.sets[id.ID].stalledQueue(now),
		)
		if p = cluster.explain(*id, checks.explain(*id, p)); p.Kind == "" {
			continue
		}

		p.Subject, p.Count, p.Severity = id.ID, 1, p.Kind.severity()
		origin := cronline.OriginOf(id.Checkpoint)
		p.Source, p.crontab = origin.Source, origin.Crontab
		p.isFailedReload = p.Kind == Stuck && a.isCrontab(*id) && !checks.failsOnHolder(*id)
		p.isBadList = p.Kind == Stuck && a.sets[id.ID] != nil && !checks.failsOnHolder(*id)
		isVacant := p.Kind == NoHolder && id.State != highlander.IDRunning // a page may hide a frozen holder
		isWanted := checks.has(id.ID) || isStillWanted(*id, report)
		p.mayBeRetired = isVacant && !isInNamedCrontab && !cluster.isPaused(*id, p.Kind) && !isWanted
		if isAboutQueue(p, *id) && a.sets[id.ID] == nil {
			p = blockers().explain(p, *id)
		}
		p = inTermsOfHolder(p, *id, members)
		a.byID[id.ID] = p
		all = append(all, p)
	}
	a.Problems = summarize(a.addCrontabPauses(all, crontabs))
	return a
}

// followStandby gives a job the standby of its crontab or set, whose id is name.
func followStandby(job *highlander.IDStatus, name highlander.IDStatus) {
	if job.Holder.Node != "" && job.Holder.Next == "" {
		job.Holder.Next = name.Holder.Next
	}
}

// WithStandbys returns [Assessment.IDs] without the cost of an assessment.
func WithStandbys(ids []highlander.IDStatus) []highlander.IDStatus {
	ids = slices.Clone(ids)
	if crontabs := crontabsIn(ids); len(crontabs) > 0 {
		for i, id := range ids {
			followStandby(&ids[i], crontabs[cronline.OriginOf(id.Checkpoint).Crontab])
		}
	}
	return ids
}

// crontabsIn returns the ids that are named crontabs or sets.
func crontabsIn(ids []highlander.IDStatus) map[string]highlander.IDStatus {
	crontabs := map[string]highlander.IDStatus{}
	for _, id := range ids {
		if engine.IsCrontab(id.Checkpoint) {
			crontabs[id.ID] = id
		}
	}
	return crontabs
}

// mostUrgent returns the most urgent of the problems that a list of rules has found, or the zero value if they
// have found none. Among problems of the same kind, the first wins.
func mostUrgent(found ...Problem) (worst Problem) {
	for _, p := range found {
		if p.Kind != "" && !worst.Kind.MayHide(p.Kind) {
			worst = p
		}
	}
	return worst
}

// isInTransit reports whether a job of a named crontab is in a temporary state that is not a problem. Either
// the job has been removed from the crontab and is finishing its last run, or it has just lost its holder, and
// the crontab's holder is about to acquire it, or to clean it up if it has left the crontab. A job whose lease
// was released after a failure is not in transit, because it stays without a holder during its backoff. name is
// the status of the crontab's own id.
func isInTransit(job, name highlander.IDStatus, now time.Time) bool {
	if job.Holder.Node != "" {
		return engine.IsRemoved(name.Checkpoint, job.ID)
	}
	hasJustEnded := len(job.History) > 0 && now.Sub(job.History[0].Time) < followTime
	return name.Holder.Node != "" && hasJustEnded && !isFailure(job.History[0])
}

// ProblemOf returns the most urgent problem of an id, if it has any.
func (a Assessment) ProblemOf(id string) (Problem, bool) {
	p, found := a.byID[id]
	return p, found
}

// Severity returns the severity of the worst problem. It is [Error] for a cluster without ids, because such a
// cluster does no work.
func (a Assessment) Severity() Severity {
	switch {
	case len(a.IDs) == 0:
		return Error
	case len(a.Problems) == 0:
		return OK
	}
	return a.Problems[0].Severity
}

// summarize sorts problems by urgency, and merges large groups of similar problems into one problem each.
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
		if kind == TickMissed { // in the order in which they have to be run
			slices.SortStableFunc(lines, func(a, b Problem) int { return a.Since.Compare(b.Since) })
		}
		if len(lines) > maxLinesPerKind+maxNamed {
			lines = append(lines[:maxLinesPerKind], merge(lines[maxLinesPerKind:], "for various reasons", ""))
		}
		problems = append(problems, lines...)
	}
	return problems
}

// merge combines a group of problems into one problem, which has the earliest start time of the group.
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

// nameMembers identifies the ids in a group of problems: by their line numbers if all are in the same named
// crontab, and otherwise by the first few ids.
func nameMembers(group []Problem) string {
	var names []string
	crontab := group[0].crontab
	if crontab == "" || slices.ContainsFunc(group, func(p Problem) bool { return p.crontab != crontab || p.Line == 0 }) {
		for _, p := range group[:maxNamed] {
			names = append(names, WithLine(p.Subject, p.Source))
		}
		return strings.Join(names, ", ") + ", ..."
	}

	for _, p := range slices.SortedFunc(slices.Values(group), func(a, b Problem) int { return a.Compare(b.Source) }) {
		names = append(names, p.Position())
	}
	if len(names) > maxLineNumbers {
		names = append(names[:maxLineNumbers], "...")
	}
	return crontab + ", lines " + strings.Join(names, ", ")
}

// WithLine returns a text such as "report (line 12)", or only the id if it has no line in a crontab.
func WithLine(id string, source cronline.Source) string {
	if source.Line == 0 {
		return id
	}
	return fmt.Sprintf("%s (%s)", id, source.Place())
}

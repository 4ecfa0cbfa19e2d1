package digest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
)

// crashLoopFailures is how many failures in a row on one node are a crash loop.
const crashLoopFailures = 3

// Kind says what is wrong with an id.
type Kind string

// The kinds of problems.
const (
	NoHolder  Kind = "no holder"
	CrashLoop Kind = "crash loop"
	Failed    Kind = "failed"
	RunFailed Kind = "last run failed" // of a scheduled job
	NoStandby Kind = "no standby"
)

var byUrgency = []Kind{NoHolder, CrashLoop, Failed, RunFailed, NoStandby}

// Problem is what is wrong with one id, or with several alike.
type Problem struct {
	Kind    Kind      `json:"kind"`
	Subject string    `json:"subject"` // the id, or "2,000 ids (a, b, c, ...)"
	Count   int       `json:"count"`   // of ids
	Since   time.Time `json:"since,omitzero"`
	Detail  string    `json:"detail,omitempty"`
}

// String returns a line such as "mailer: no holder since 2027-03-01 03:12:00, last on m1, which
// stopped renewing", in local time.
func (p Problem) String() string {
	text := p.Subject + ": " + string(p.Kind)
	if !p.Since.IsZero() {
		text += " since " + p.Since.Local().Format(time.DateTime)
	}
	if p.Detail != "" {
		text += ", " + p.Detail
	}
	return text
}

// ProblemOf returns the most urgent problem of an id, if it has any.
func ProblemOf(id highlander.IDStatus) (Problem, bool) {
	p := Problem{Subject: id.ID, Count: 1}
	run := lastRun(id)
	switch {
	case id.State == highlander.IDFinished && id.Failures > 0:
		p.Kind = Failed
		p.Detail = "and will not run again"
	case id.State == highlander.IDFinished:
		return Problem{}, false
	case id.Holder.Node == "":
		p.Kind = NoHolder
		p.Since, p.Detail = describeVacancy(id)
	case inCrashLoop(id):
		p.Kind = CrashLoop
		p.Detail = describeFailures(id)
	case HasFailed(run):
		p.Kind = RunFailed
		p.Detail = "on " + Host(run.Node)
		if run.Outcome == cron.Succeeded {
			p.Detail += " (its background processes were stopped)"
		} else if run.Outcome != cron.Failed {
			p.Detail += fmt.Sprintf(" (%s)", run.Outcome)
		}
	case id.Holder.Next == "":
		p.Kind = NoStandby
		p.Detail = "no other node would take over"
	default:
		return Problem{}, false
	}
	return p, true
}

// HasFailed reports whether a run may have left work undone.
func HasFailed(run cron.Result) bool {
	return run.Outcome.IsFailure() || run.Background == cron.BackgroundStopped
}

// lastRun returns the last run of a scheduled job, or the zero value.
func lastRun(id highlander.IDStatus) cron.Result {
	job, err := cron.DecodeStatus(id.Checkpoint)
	if err != nil {
		return cron.Result{}
	}
	run, _ := job.LastRun()
	return run
}

func describeVacancy(id highlander.IDStatus) (since time.Time, detail string) {
	if len(id.History) == 0 {
		return time.Time{}, ""
	}
	last := id.History[0]
	if last.Node == "" {
		return last.Time, ""
	}

	detail = fmt.Sprintf("last on %s, which %s", Host(last.Node), predicate(last.Reason))
	if inCrashLoop(id) {
		detail += " (crash loop)"
	}
	return last.Time, detail
}

func describeFailures(id highlander.IDStatus) string {
	if id.Failures < crashLoopFailures {
		return fmt.Sprintf("failed on %s as on its last two holders", Host(id.Holder.Node))
	}
	return fmt.Sprintf("failed %d times in a row on %s", id.Failures, Host(id.Holder.Node))
}

// inCrashLoop reports whether the child keeps failing, on one node or on one after the other.
func inCrashLoop(id highlander.IDStatus) bool {
	if id.Failures >= crashLoopFailures {
		return true
	}
	return id.Failures > 0 && len(id.History) >= 2 && isFailure(id.History[0]) && isFailure(id.History[1])
}

func isFailure(end highlander.LeaseEnd) bool {
	return end.Reason == highlander.ReasonFailed || end.Reason == highlander.ReasonUnhealthy
}

// Problems returns what is wrong with the ids, the most urgent and the latest first. The result
// is not nil.
func Problems(ids []highlander.IDStatus) []Problem {
	type story struct {
		kind   Kind
		detail string
	}
	groups := map[story][]Problem{}
	for _, id := range ids {
		if p, found := ProblemOf(id); found {
			key := story{p.Kind, p.Detail}
			groups[key] = append(groups[key], p)
		}
	}

	problems := []Problem{}
	for _, group := range groups {
		if len(group) <= maxNamed {
			problems = append(problems, group...)
		} else {
			problems = append(problems, mergeProblems(group))
		}
	}
	slices.SortFunc(problems, func(a, b Problem) int {
		return cmp.Or(
			cmp.Compare(slices.Index(byUrgency, a.Kind), slices.Index(byUrgency, b.Kind)),
			b.Since.Compare(a.Since),
			cmp.Compare(a.Subject, b.Subject))
	})
	return problems
}

// mergeProblems returns one problem for a group, with the time since which it holds for all.
func mergeProblems(group []Problem) Problem {
	var examples []string
	for _, p := range group[:maxNamed] {
		examples = append(examples, p.Subject)
	}
	merged := slices.MaxFunc(group, func(a, b Problem) int { return a.Since.Compare(b.Since) })
	merged.Subject = fmt.Sprintf("%s (%s, ...)", countIDs(len(group)), strings.Join(examples, ", "))
	merged.Count = len(group)
	return merged
}

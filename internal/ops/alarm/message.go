package alarm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

const (
	// maxListed is how many problems a shared message spells out, and maxNamed how many more ids it names.
	maxListed = 3
	maxNamed  = 10

	// maxErrorLen limits the error of a cluster that does not answer.
	maxErrorLen = 300
)

// Message is one call of --notify, --on-failure or --on-recovery.
type Message struct {
	ID         string // the first one, if ids share the message
	Kind       problems.Kind
	IsRecovery bool   // it has the ID and Kind of the message that it ends
	IsWarning  bool   // only --notify gets it
	Text       string // for people

	// Failure has the details. The fields that do not apply are zero.
	Failure highlander.Failure
}

// OfFailure returns the message for a call of the function of [hooks.WithAlarm].
func OfFailure(ctx context.Context, id string, f highlander.Failure, isFinal bool) Message {
	var source cronline.Source
	if line, ok := cronline.LineOf[cron.Job](ctx); ok {
		source = line.Spec().Origin.Source
	}
	return ofFailure(id, source, f, isFinal)
}

func ofFailure(id string, source cronline.Source, f highlander.Failure, isFinal bool) Message {
	kind := kindOf(f, isFinal)
	text := withSource(fmt.Sprintf("%s: %s on %s: %s", id, kind, problems.Host(f.Node), f.Error), source) + "\n" + f.Output
	return Message{ID: id, Kind: kind, Text: strings.TrimSpace(text), Failure: f}
}

// ofDeaths returns the message for a crash loop in which the child takes its node with it.
func ofDeaths(id highlander.IDStatus) Message {
	deaths := id.History[:hooks.CrashLoopFailures]
	return ofFailure(id.ID, cronline.OriginOf(id.Checkpoint).Source, highlander.Failure{
		Node:  deaths[0].Node,
		Error: "its holders die or freeze, one after the other",
		InRow: len(deaths),
		Since: deaths[len(deaths)-1].Time,
	}, false)
}

// ofProblems returns one message for ids with the same kind of problem.
func ofProblems(ids []idProblem) Message {
	first := ids[0]
	ids, printed := listOutput(ids)
	output := ids[printed].problem.Output

	var lines []string
	for _, s := range ids[:min(len(ids), maxListed)] {
		lines = append(lines, withSource(s.problem.String(), s.problem.Source))
	}
	lines[printed] = strings.TrimSpace(lines[printed] + "\n" + output)
	if len(ids) > maxListed {
		lines = append(lines, withNames(fmt.Sprintf("and %d more", len(ids)-maxListed), ids[maxListed:]))
	}

	// Commands of --on-failure may skip all but the first failure in a row, hence the 1.
	p := first.problem
	failure := *cmp.Or(first.failure, &highlander.Failure{Node: first.node, Error: p.Detail, InRow: 1, Since: first.since})
	failure.Output = output
	return Message{ID: first.id, Kind: p.Kind, Text: strings.Join(lines, "\n"), Failure: failure}
}

// listOutput moves the first id that has any output among the ids that a message spells out, and returns
// its position. That is zero if no id has output.
func listOutput(ids []idProblem) (_ []idProblem, position int) {
	i := max(0, slices.IndexFunc(ids, func(s idProblem) bool { return s.problem.Output != "" }))
	position = min(i, maxListed-1)
	return slices.Concat(ids[:position], ids[i:i+1], ids[position:i], ids[i+1:]), position
}

// withNames appends some ids to a text that counts them, unless they are too many.
func withNames(text string, ids []idProblem) string {
	if len(ids) > maxNamed {
		return text
	}

	var names []string
	for _, s := range ids {
		names = append(names, s.id)
	}
	return text + ": " + strings.Join(names, ", ")
}

// withSource adds a line of text that says which line of a crontab a job is, if it is one.
func withSource(text string, source cronline.Source) string {
	return strings.TrimSuffix(text+"\n"+source.Describe(), "\n")
}

// noAnswer returns the problem of a program whose cluster has returned an error.
func noAnswer(id string, since time.Time, err error) problems.Problem {
	detail := safeerr.Line(safeerr.HidePasswords(err.Error()), maxErrorLen)
	return problems.Problem{Kind: NoAnswer, Subject: id, Since: since, Detail: detail}
}

// ofRecovery returns the message for the end of an alert. last is the id that was the last to recover,
// or the zero value if that is no longer listed. all has the ids of the program.
func ofRecovery(a *alert, last highlander.IDStatus, all []highlander.IDStatus) Message {
	since := time.Unix(a.Since, 0)
	problem, end := problems.Problem{Kind: a.Kind, Since: since}.Text(), a.ending(last, all)

	var text string
	switch {
	case a.Kind == NoAnswer: // the work may have problems of its own
		text = fmt.Sprintf("%s: cluster answers again (%s)", a.ID, problems.Problem{Kind: "no answer", Since: since}.Text())
	case a.Count > 1:
		text = fmt.Sprintf("%s and %d more: %s (%s)", a.ID, a.Count-1, end, problem)
	default:
		text = withSource(fmt.Sprintf("%s: %s (%s)", a.ID, end, problem), cronline.OriginOf(last.Checkpoint).Source)
	}
	return Message{ID: a.ID, Kind: a.Kind, IsRecovery: true, Text: text, Failure: highlander.Failure{Node: last.Holder.Node, Since: since}}
}

// ending says how an alert has ended. An alert forgets the ids that end early, so a shared
// alert considers all ids.
func (a *alert) ending(last highlander.IDStatus, all []highlander.IDStatus) string {
	isNamed := func(id highlander.IDStatus) bool { return id.ID == a.ID }
	isAcknowledged := func(id highlander.IDStatus) bool {
		job, _ := cron.DecodeStatus(id.Checkpoint)
		return job.AcknowledgedAt.After(time.Unix(a.Since, 0)) && job.AcknowledgedAt.After(job.LastSuccess)
	}

	end := "recovered"
	switch {
	case a.Count > 1:
		if slices.ContainsFunc(all, isAcknowledged) {
			end += " or acknowledged"
		}
		if last.ID == "" || !slices.ContainsFunc(all, isNamed) {
			end += " or removed"
		}
	case last.ID == "":
		end = "removed"
	case isAcknowledged(last):
		end = "acknowledged"
	}
	return end
}

// lastNode returns the holder of an id, or its last holder, or "".
func lastNode(id highlander.IDStatus) string {
	if len(id.History) == 0 {
		return id.Holder.Node
	}
	return cmp.Or(id.Holder.Node, id.History[0].Node)
}

package statusview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// How much news, and how many past failures, the tables have. The JSON has more.
const (
	maxNewsLines = 10
	maxFailures  = 5
)

// screenLines is how many lines a terminal of 24 rows shows above its prompt.
const screenLines = 23

// nodeName matches the full name of a node.
var nodeName = regexp.MustCompile(`[^\s#]+#[0-9a-f]{16}\b`)

// Text returns the view for people, the most urgent part first. A text that may scroll repeats
// the headline at its end.
func (v View) Text() string {
	headline := wrap(v.Headline, indent)
	sections := []string{
		wrap(cmp.Or(v.Server, "coordinator: "+v.Coordinator), indent),
		headline,
		section("PROBLEMS", problemLines(v.Problems)),
		section("LAST FAILURES", v.failureLines()),
		section("WHAT HAPPENED", v.newsLines()),
		v.memberTable().fit(),
		v.idTable().fit(),
	}
	if slices.ContainsFunc(v.IDs, func(id ID) bool { return id.isJob }) {
		sections = append(sections, `"highlander cron list [ID]" shows the command, the next tick and the last runs of each job.`+"\n")
	}

	text := strings.Join(slices.DeleteFunc(sections, func(s string) bool { return s == "" }), "\n")
	if strings.Count(text, "\n") > screenLines {
		text += "\n" + headline
	}
	return text
}

// section returns lines under a heading, or "" if there are none.
func section(heading, lines string) string {
	if lines == "" {
		return ""
	}
	return heading + "\n" + lines
}

// problemLines shows an output that several problems have only with the first of them.
func problemLines(all []problems.Problem) string {
	var text strings.Builder
	shownFor := map[string]string{} // subjects by output
	for _, p := range all {
		text.WriteString(wrap(p.String(), indent))
		if command := p.ForgetCommand(); command != "" {
			text.WriteString(wrap(indent+"if it was renamed or retired, run: "+command, indent))
		}
		text.WriteString(sourceLine(p.Source))
		if first, isShown := shownFor[p.Output]; isShown {
			text.WriteString(wrap("  the same output as "+first, indent))
		} else if p.Output != "" {
			shownFor[p.Output] = p.Subject
			text.WriteString(quoteOutput(p.Output))
		}
		if advice := problems.TickAdvice(p.Subject, p.Tick); advice != "" { // not wrapped, so that it can be pasted
			text.WriteString("  " + cli.OneLine(advice) + "\n")
		}
	}
	return text.String()
}

// failureLines has the latest failures that no problem describes, with one line for each error.
func (v View) failureLines() string {
	ids := slices.DeleteFunc(slices.Clone(v.IDs), func(id ID) bool {
		return id.Failure == nil || strings.HasSuffix(id.problem.Detail, id.Failure.Error)
	})
	slices.SortStableFunc(ids, func(a, b ID) int { return b.Failure.Time.Compare(a.Failure.Time) })

	var causes []string
	idsWith := map[string][]ID{}
	for _, id := range ids {
		cause := id.Failure.Error
		if idsWith[cause] == nil {
			causes = append(causes, cause)
		}
		idsWith[cause] = append(idsWith[cause], id)
	}

	var text strings.Builder
	for _, cause := range causes[:min(len(causes), maxFailures)] {
		text.WriteString(wrap(failureLine(idsWith[cause]), indent))
	}
	if len(causes) > maxFailures {
		fmt.Fprintf(&text, "and %d earlier ones: see --json\n", len(causes)-maxFailures)
	}
	return text.String()
}

// failureLine describes ids that have failed with the same error. It has the time and the host of the first.
func failureLine(ids []ID) string {
	var names []string
	for _, id := range ids[:min(len(ids), maxAlike)] {
		names = append(names, problems.WithLine(id.ID, id.Source))
	}
	subject := strings.Join(names, ", ")
	if len(ids) > maxAlike {
		subject += fmt.Sprintf(" and %d more", len(ids)-maxAlike)
	}
	if len(ids) > 1 {
		subject += ", last"
	}

	f := ids[0].Failure
	return fmt.Sprintf("%s  %s on %s: %s", localTime(f.Time), subject, problems.Host(f.Node), f.Error)
}

// sourceLine says which line of a crontab the text above it is about, if any.
func sourceLine(source cronline.Source) string {
	if source.Line == 0 {
		return ""
	}
	return wrap("  "+source.Describe(), indent)
}

// withSource appends a job's line in its crontab, if it has one, to a line of text.
func withSource(text string, source cronline.Source) string {
	if source.Line == 0 {
		return text
	}
	return text + "; " + source.Describe()
}

// quoteOutput marks each line of a command's output, so that none looks like a line of status.
func quoteOutput(output string) string {
	const mark = "  | "
	var text strings.Builder
	for line := range strings.Lines(output) {
		text.WriteString(wrap(mark+strings.TrimSuffix(line, "\n"), mark+indent))
	}
	return text.String()
}

func (v View) newsLines() string {
	var text strings.Builder
	for _, item := range v.News[:min(len(v.News), maxNewsLines)] {
		text.WriteString(wrap(localTime(item.Time)+"  "+shortenNodes(item.Text), indent))
	}
	return text.String()
}

// shortenNodes shortens the names of the nodes in a sentence.
func shortenNodes(text string) string {
	nodes := nodeName.FindAllString(text, -1)
	return nodeName.ReplaceAllStringFunc(text, func(node string) string { return problems.NameAmong(node, nodes...) })
}

func localTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return problems.Time(t)
}

// checkLine returns the line of --check.
func (id ID) checkLine() string {
	finished := id.State == highlander.IDFinished && id.Problem == ""
	switch {
	case id.Holder.Node == "" && finished:
		return id.ID + ": finished, no holder"
	case id.Holder.Node == "" && id.Problem == "":
		return id.ID + ": no holder"
	case id.Holder.Node == "":
		return id.problem.String()
	}

	line := fmt.Sprintf("%s: held by %s since %s", id.ID, id.Holder.Node, localTime(id.Holder.Since))
	if finished {
		line += "; finished"
	}
	switch id.problem.Subject {
	case "":
	case id.ID:
		line += "; " + id.problem.Text()
	default:
		line += "; " + id.problem.String()
	}
	return line
}

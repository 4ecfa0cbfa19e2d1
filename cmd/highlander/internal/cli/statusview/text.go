package statusview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"highlander"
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

// nodeSuffix matches the part of a node's name that follows its host.
var nodeSuffix = regexp.MustCompile(`#[0-9a-f]{16}\b`)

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

func problemLines(all []problems.Problem) string {
	var text strings.Builder
	for _, p := range all {
		text.WriteString(wrap(p.String(), indent) + sourceLine(p.Source) + quoteOutput(p.Output))
	}
	return text.String()
}

// failureLines has the latest failures that no problem describes.
func (v View) failureLines() string {
	ids := slices.DeleteFunc(slices.Clone(v.IDs), func(id ID) bool {
		return id.Failure == nil || strings.HasSuffix(id.problem.Detail, id.Failure.Error)
	})
	slices.SortStableFunc(ids, func(a, b ID) int { return b.Failure.Time.Compare(a.Failure.Time) })

	var text strings.Builder
	for _, id := range ids[:min(len(ids), maxFailures)] {
		f, output := id.Failure, id.Failure.Output
		if id.isJob { // "cron list" has the rest
			output = lastLine(output)
		}
		line := fmt.Sprintf("%s  %s on %s: %s", localTime(f.Time), id.ID, problems.Host(f.Node), f.Error)
		text.WriteString(wrap(line, indent) + sourceLine(id.Source) + quoteOutput(output))
	}
	if len(ids) > maxFailures {
		fmt.Fprintf(&text, "and %d earlier ones: see --json\n", len(ids)-maxFailures)
	}
	return text.String()
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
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
		text.WriteString(wrap(localTime(item.Time)+"  "+nodeSuffix.ReplaceAllString(item.Text, ""), indent))
	}
	return text.String()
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

package statusview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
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

// table is rows of cells; the first is the heading.
type table [][]string

// String aligns the cells, and escapes their control characters.
func (t table) String() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range t {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = cli.OneLine(cell)
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t")) // a strings.Builder does not fail
	}
	_ = w.Flush()
	return text.String()
}

// withDashes replaces each empty cell with "-", and returns t.
func (t table) withDashes() table {
	for _, row := range t {
		for i, cell := range row {
			row[i] = cmp.Or(cell, "-")
		}
	}
	return t
}

// dropIfEmpty removes the column with a heading if no row has a value in it.
func (t table) dropIfEmpty(heading string) {
	column := slices.Index(t[0], heading)
	if slices.ContainsFunc(t[1:], func(row []string) bool { return row[column] != "" }) {
		return
	}
	for i := range t {
		t[i] = slices.Delete(t[i], column, column+1)
	}
}

// Text returns the view as tables, the most urgent first.
func (v View) Text() string {
	sections := []string{cli.OneLine(cmp.Or(v.Server, "coordinator: "+v.Coordinator)) + "\n", cli.OneLine(v.Headline) + "\n"}
	if len(v.Problems) > 0 {
		sections = append(sections, v.problemTable().String())
	}
	if failures := v.failureTable(); len(failures) > 1 {
		sections = append(sections, failures.String())
	}
	if len(v.News) > 0 {
		sections = append(sections, "WHAT HAPPENED\n"+v.newsTable().String())
	}
	sections = append(sections, v.memberTable().String(), v.idTable().String())
	return strings.Join(sections, "\n")
}

func (v View) problemTable() table {
	t := table{{"PROBLEMS"}}
	for _, p := range v.Problems {
		t = append(t, []string{p.String()})
		t = append(t, sourceRow(p.Source)...)
		t = append(t, quoteOutput(p.Output)...)
	}
	return t
}

// failureTable has the latest failures that no problem describes.
func (v View) failureTable() table {
	ids := slices.DeleteFunc(slices.Clone(v.IDs), func(id ID) bool {
		return id.Failure == nil || strings.HasSuffix(id.problem.Detail, id.Failure.Error)
	})
	slices.SortStableFunc(ids, func(a, b ID) int { return b.Failure.Time.Compare(a.Failure.Time) })

	t := table{{"LAST FAILURES"}}
	for _, id := range ids[:min(len(ids), maxFailures)] {
		f := id.Failure
		t = append(t, []string{fmt.Sprintf("%s  %s on %s: %s", localTime(f.Time), id.ID, problems.Host(f.Node), f.Error)})
		t = append(t, sourceRow(id.Source)...)
		t = append(t, quoteOutput(f.Output)...)
	}
	if len(ids) > maxFailures {
		t = append(t, []string{fmt.Sprintf("and %d earlier ones: see --json", len(ids)-maxFailures)})
	}
	return t
}

// sourceRow returns the row that says which line of a crontab the row above it is about, if any.
func sourceRow(source cronline.Source) table {
	if source.Line == 0 {
		return nil
	}
	return table{{"  " + source.Describe()}}
}

// withSources adds the columns LINE and COMMAND, unless they would be empty. They come last, so the
// other columns have the same places for all ids. There is one source for each row below the heading.
func (t table) withSources(sources []cronline.Source) table {
	t[0] = append(t[0], "LINE", "COMMAND")
	for i, source := range sources {
		line := ""
		if source.Line > 0 {
			line = strconv.Itoa(source.Line)
		}
		t[i+1] = append(t[i+1], line, source.Command)
	}
	t.dropIfEmpty("LINE")
	t.dropIfEmpty("COMMAND")
	return t
}

// withSource appends a job's line in its crontab, if it has one, to a line of text.
func withSource(text string, source cronline.Source) string {
	if source.Line == 0 {
		return text
	}
	return text + "; " + source.Describe()
}

// quoteOutput marks each line of a command's output, so that none looks like a line of status.
func quoteOutput(output string) (t table) {
	for line := range strings.Lines(output) {
		t = append(t, []string{"  | " + strings.TrimSuffix(line, "\n")})
	}
	return t
}

func (v View) newsTable() table {
	var t table
	for _, item := range v.News[:min(len(v.News), maxNewsLines)] {
		t = append(t, []string{localTime(item.Time), item.Text})
	}
	return t
}

func (v View) memberTable() table {
	count := strconv.Itoa(len(v.Members))
	if v.Expect > 0 && len(v.Members) <= v.Expect {
		count += fmt.Sprintf(" of %d", v.Expect)
	}
	where := "ADDRESS"
	if v.Server != "" {
		where = "SINCE"
	}

	t := table{{"NODES (" + count + ")", where, "RELEASE", "IDS", "REVISION", "STATE"}}
	add := func(m highlander.Member, ids, revision, state string) {
		t = append(t, []string{m.Node, cmp.Or(m.Addr, localTime(m.Since)), cmp.Or(m.Release, "-"), ids, revision, state})
	}
	for _, m := range v.Members {
		state := ""
		if !m.SilentSince.IsZero() {
			state = "silent since " + localTime(m.SilentSince)
		}
		add(m.Member, strconv.Itoa(m.IDs), m.Revision.String(), state)
	}
	for _, m := range v.Missing {
		add(m, "-", revisionOf(m).String(), "missing since "+localTime(m.SilentSince))
	}
	t.dropIfEmpty("REVISION")
	t.dropIfEmpty("STATE")
	return t
}

func (v View) idTable() table {
	t := table{{fmt.Sprintf("ID (%d)", len(v.IDs)), "HOLDER", "TOKEN", "SINCE", "NEXT", "PRIORITY", "STATE", "META"}}
	var sources []cronline.Source
	for _, id := range inFileOrder(v.IDs, func(id ID) (string, cronline.Origin) { return id.ID, id.origin }) {
		sources = append(sources, id.Source)
		h := id.Holder
		since := h.Since
		if h.Node == "" && len(id.History) > 0 {
			since = id.History[0].Time
		}
		t = append(t, []string{id.ID, cmp.Or(h.Node, "-"), cmp.Or(h.TokenString, "-"), localTime(since), cmp.Or(h.Next, "-"), id.priorities(), id.state(), h.Meta})
	}
	t.dropIfEmpty("PRIORITY")
	t.dropIfEmpty("STATE")
	return t.withSources(sources)
}

// inFileOrder returns rows sorted by id, except that the lines of a crontab are in the order of their
// file, as on the page.
func inFileOrder[Row any](rows []Row, identify func(Row) (id string, origin cronline.Origin)) []Row {
	place := func(row Row) (name string, line int) {
		id, origin := identify(row)
		if origin.Source.Line == 0 {
			return id, 0
		}
		return origin.Crontab, origin.Source.Line
	}
	return slices.SortedStableFunc(slices.Values(rows), func(a, b Row) int {
		nameA, lineA := place(a)
		nameB, lineB := place(b)
		return cmp.Or(cmp.Compare(nameA, nameB), cmp.Compare(lineA, lineB))
	})
}

// priorities returns the priorities of the holder and the next node, if either has one.
func (id ID) priorities() string {
	if id.Priority == 0 && id.NextPriority == 0 {
		return ""
	}
	if id.Holder.Next == "" {
		return problems.Priority(id.Priority)
	}
	return problems.Priority(id.Priority) + ", next " + problems.Priority(id.NextPriority)
}

// state is empty for an id that runs and has no problem.
func (id ID) state() string {
	switch {
	case id.State == highlander.IDFinished && id.Problem == "":
		return string(id.State)
	case id.Problem == problems.NoHolder && len(id.History) > 0 && id.History[0].Node != "":
		return fmt.Sprintf("%s (%s on %s)", id.Problem, id.History[0].Reason, problems.Host(id.History[0].Node))
	}
	return string(id.Problem)
}

func localTime(t time.Time) string {
	if t.IsZero() {
		return "-"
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

package statusview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"highlander/cmd/highlander/internal/cli"
)

const (
	maxWidth  = 120 // of a line of status, in characters
	columnGap = 2
	indent    = "    " // begins the continuation of a line
)

// padding matches the spaces that empty cells leave at the end of a row.
var padding = regexp.MustCompile(`(?m) +$`)

// table is rows of cells; the first is the heading.
type table [][]string

// String aligns the cells, and escapes their control characters.
func (t table) String() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, columnGap, ' ', 0)
	for _, row := range t {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = cli.OneLine(cell)
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t")) // a strings.Builder does not fail
	}
	_ = w.Flush()
	return padding.ReplaceAllString(text.String(), "")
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

// withoutEmptyColumns removes the columns after the first in which no row has a value, and returns t.
func (t table) withoutEmptyColumns() table {
	for column := len(t[0]) - 1; column > 0; column-- {
		if slices.ContainsFunc(t[1:], func(row []string) bool { return row[column] != "" }) {
			continue
		}
		for i := range t {
			t[i] = slices.Delete(t[i], column, column+1)
		}
	}
	return t
}

// fit is String within maxWidth. The values of the columns that do not fit go below their row, so
// no name is shortened.
func (t table) fit() string {
	columns := t.columnsThatFit()
	var left table
	for _, row := range t {
		left = append(left, row[:columns])
	}
	lines := strings.Split(left.String(), "\n")

	var text strings.Builder
	for i, row := range t {
		text.WriteString(wrap(lines[i], indent))
		var rest []string
		for column := columns; column < len(row); column++ {
			if i > 0 && row[column] != "" {
				rest = append(rest, strings.ToLower(t[0][column])+": "+row[column])
			}
		}
		if len(rest) > 0 {
			text.WriteString(wrap(indent+strings.Join(rest, "; "), indent))
		}
	}
	return text.String()
}

// columnsThatFit returns at least 1.
func (t table) columnsThatFit() int {
	start := 0
	for column := range t[0] {
		widest := 0
		for _, row := range t {
			widest = max(widest, utf8.RuneCountInString(cli.OneLine(row[column])))
		}
		if start+widest > maxWidth {
			return max(column, 1)
		}
		start += widest + columnGap
	}
	return len(t[0])
}

// wrap escapes the control characters of a text, and returns it as lines of at most maxWidth. The lines
// after the first begin with prefix.
func wrap(text, prefix string) string {
	var lines strings.Builder
	text = cli.OneLine(text)
	for utf8.RuneCountInString(text) > maxWidth {
		line, rest := breakLine([]rune(text))
		lines.WriteString(line + "\n")
		text = prefix + rest
	}
	return lines.String() + text + "\n"
}

// breakLine splits a text that is longer than maxWidth in the second half of the line. It prefers
// the space after a colon, which usually keeps an error in one piece, and then any other space.
func breakLine(text []rune) (line, rest string) {
	for _, separator := range []string{": ", " "} {
		for i := maxWidth; i > maxWidth/2; i-- {
			if strings.HasSuffix(string(text[:i+1]), separator) {
				return string(text[:i]), string(text[i+1:])
			}
		}
	}
	return string(text[:maxWidth]), string(text[maxWidth:])
}

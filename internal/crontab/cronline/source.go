package cronline

import (
	"cmp"
	"strconv"
)

// MaxCommandLen is the maximum length of [Source.Command], in bytes.
const MaxCommandLen = 80

// Source is the place and command of a job from a crontab, for display. It is zero for other jobs.
type Source struct {
	File    string `json:"file,omitempty"`    // the name in the crontab's directory; empty if the crontab is one file
	Line    int    `json:"line,omitempty"`    // counted from 1
	Command string `json:"command,omitempty"` // shortened and without passwords; empty with --private-output
}

// Compare orders sources by file and line.
func (s Source) Compare(other Source) int {
	return cmp.Or(cmp.Compare(s.File, other.File), cmp.Compare(s.Line, other.Line))
}

// Position returns a text for a table or a list, such as "12" or "billing:12", or "" for the zero value.
func (s Source) Position() string {
	switch {
	case s.Line == 0:
		return ""
	case s.File == "":
		return strconv.Itoa(s.Line)
	}
	return s.File + ":" + strconv.Itoa(s.Line)
}

// Place returns a text such as "line 12" or "line 12 of billing".
func (s Source) Place() string {
	if s.File == "" {
		return "line " + strconv.Itoa(s.Line)
	}
	return "line " + strconv.Itoa(s.Line) + " of " + s.File
}

// Describe returns a text such as "line 12: ./report", or "" for the zero value.
func (s Source) Describe() string {
	switch {
	case s.Line == 0:
		return ""
	case s.Command == "":
		return s.Place()
	}
	return s.Place() + ": " + s.Command
}

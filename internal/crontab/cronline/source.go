package cronline

import "strconv"

// MaxCommandLen is the maximum length of [Source.Command], in bytes.
const MaxCommandLen = 80

// Source is the line number and command of a job from a crontab, for display. It is zero for other
// jobs.
type Source struct {
	Line    int    `json:"line,omitempty"`    // counted from 1
	Command string `json:"command,omitempty"` // shortened and without passwords; empty with --private-output
}

// Describe returns a text such as "line 12: ./report", or "" for the zero value.
func (s Source) Describe() string {
	switch {
	case s.Line == 0:
		return ""
	case s.Command == "":
		return "line " + strconv.Itoa(s.Line)
	}
	return "line " + strconv.Itoa(s.Line) + ": " + s.Command
}

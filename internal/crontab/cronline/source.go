package cronline

import "strconv"

// MaxCommandLen is the length of the longest [Source.Command], in bytes.
const MaxCommandLen = 80

// Source tells people which line of a crontab a job is. It is zero for other jobs.
type Source struct {
	Line    int    `json:"line,omitempty"`    // from 1
	Command string `json:"command,omitempty"` // shortened and without passwords; empty if it is private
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

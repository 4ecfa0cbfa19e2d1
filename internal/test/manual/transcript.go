package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Step is a command of a console block, and the output that the page shows for it.
type Step struct {
	Command string
	Output  []string
}

// Steps parses a console block. A command begins with "$ ", and continues after a backslash.
func Steps(block string) []Step {
	var steps []Step
	for line := range strings.Lines(block) {
		line = strings.TrimSuffix(line, "\n")
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			steps = append(steps, Step{Command: command})
			continue
		}

		if len(steps) == 0 {
			steps = append(steps, Step{}) // the output of an earlier command
		}
		if last := &steps[len(steps)-1]; strings.HasSuffix(last.Command, `\`) {
			last.Command += "\n" + line
		} else {
			last.Output = append(last.Output, line)
		}
	}
	return steps
}

// varying matches what differs between two runs: the names of nodes, and numbers with their units,
// which include dates, and times with their zones.
var varying = regexp.MustCompile(`[\w.-]+#[0-9a-f]+|\d\d:\d\d:\d\d (UTC|[+-]\d\d:\d\d)|\d[\d.:T+-]*(ms|µs|[hmsZ])?(\d[\d.]*[ms])*`)

// slowMove matches the duration that status adds to a move that has taken a second or more, as it may on
// a busy machine.
var slowMove = regexp.MustCompile(`(moved from \S+ to \S+) after \w+`)

func normalize(line string) string {
	line = slowMove.ReplaceAllString(line, "$1")
	return strings.Join(strings.Fields(varying.ReplaceAllString(line, "*")), " ")
}

// Check returns an error unless output has the lines that the page shows, in their order. The page may
// leave lines out, and marks that with "...". Node names, numbers and spacing may differ.
func (s Step) Check(output string) error {
	var lines []string
	for line := range strings.Lines(output) {
		lines = append(lines, normalize(line))
	}

	for _, shown := range s.Output {
		if shown == "" || shown == "..." {
			continue
		}
		i := slices.Index(lines, normalize(shown))
		if i < 0 {
			return fmt.Errorf("the manual shows the line\n%s\nbut %q prints\n%s", shown, s.Command, output)
		}
		lines = lines[i+1:]
	}
	return nil
}

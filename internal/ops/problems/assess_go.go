package problems

import (
	"slices"
	"strings"

	"highlander"
)

// goSettings replaces the flags in the remedies of this package with the fields that a Go program sets instead.
var goSettings = strings.NewReplacer("--overlap", "Job.Overlap", "--timeout", "Job.Timeout", "--max-runs", "Set.MaxRuns")

// inTermsOfHolder returns p with a remedy for Go, if the id's holder is known not to be the highlander command.
func inTermsOfHolder(p Problem, id highlander.IDStatus, members []member) Problem {
	isGoHolder := func(m member) bool {
		return m.Node == id.Holder.Node && m.hint.Program != "" && !strings.HasSuffix(m.hint.Program, "/cmd/highlander")
	}
	// Other problems may quote a job's error, which must stay as it is.
	if namesFlags := p.Kind == SkipsTicks || isAboutQueue(p, id); namesFlags && slices.ContainsFunc(members, isGoHolder) {
		return inTermsOfGo(p)
	}
	return p
}

func inTermsOfGo(p Problem) Problem {
	p.Detail, p.cause = goSettings.Replace(p.Detail), goSettings.Replace(p.cause)
	return p
}

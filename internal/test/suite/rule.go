package suite

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Kind says how much the violation of a rule weighs.
type Kind int

const (
	// Safety is for the rules that a release must keep, such as one child, no tick twice, growing tokens
	// and no lost save. Any failure of a test that does not come from a [Rule] weighs as much.
	Safety Kind = iota

	// Waits is for the rules about waits, status and messages. They restate what the product does, so
	// with new seeds a violation is often a fault of the rule.
	Waits
)

func (k Kind) String() string {
	if k == Waits {
		return "waits"
	}
	return "SAFETY"
}

// Rule is something that must hold in every run of a simulation or a lab.
type Rule struct {
	Kind Kind
	Name string
}

// Violation is a breach of a rule.
type Violation struct {
	Rule Rule
	Text string
}

// Violationf returns a violation of the rule.
func (r Rule) Violationf(format string, args ...any) Violation {
	return Violation{r, fmt.Sprintf(format, args...)}
}

func (v Violation) String() string {
	return fmt.Sprintf("[%s] %s: %s", v.Rule.Kind, v.Rule.Name, v.Text)
}

// SafetyOnly names the environment variable that makes [Report] ignore the rules of kind [Waits].
// The safety parts of the soak check set it.
const SafetyOnly = "HIGHLANDER_TEST_SAFETY_ONLY"

// maxPerRule is how many violations of one rule [Report] prints.
const maxPerRule = 5

// Report fails the test for the violations of one run, and returns whether it did. It prints those of
// safety first, and then replay, a command that repeats the run, unless that is empty.
func Report(t testing.TB, replay string, violations ...Violation) (failed bool) {
	t.Helper()
	violations = slices.Clone(violations)
	if os.Getenv(SafetyOnly) != "" {
		violations = slices.DeleteFunc(violations, func(v Violation) bool { return v.Rule.Kind == Waits })
	}
	if len(violations) == 0 {
		return false
	}

	slices.SortStableFunc(violations, func(a, b Violation) int { return cmp.Compare(a.Rule.Kind, b.Rule.Kind) })
	var lines []string
	counts := map[Rule]int{}
	for _, v := range violations {
		if counts[v.Rule]++; counts[v.Rule] <= maxPerRule {
			lines = append(lines, v.String())
		}
	}
	if omitted := len(violations) - len(lines); omitted > 0 {
		lines = append(lines, fmt.Sprintf("and %d more violations of these rules", omitted))
	}

	if replay != "" {
		if violations[0].Rule.Kind == Safety { // a failed wait would end a replay with -failfast
			replay = SafetyOnly + "=1 " + replay
		}
		lines = append(lines, "replay: "+replay)
	}
	t.Error(strings.Join(lines, "\n"))
	return true
}

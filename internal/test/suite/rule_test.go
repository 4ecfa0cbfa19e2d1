package suite

import (
	"slices"
	"strings"
	"testing"
)

var (
	late         = Rule{Kind: Waits, Name: "it is on time"}.Violationf("it is late")
	unclassified = Rule{Name: "one child"}.Violationf("there are two")
)

func TestOnlyTheSafetyPartIgnoresAWait(t *testing.T) {
	ExpectParts(t, Waits, func(t testing.TB) { Report(t, "", late) })
}

func TestFailedWaitsHideNoViolationOfSafety(t *testing.T) {
	violations := append(slices.Repeat([]Violation{late}, 2*maxPerRule), unclassified)
	ExpectParts(t, Safety, func(t testing.TB) { Report(t, "", violations...) })
}

func TestReplayChecksTheRuleThatHasFailed(t *testing.T) {
	t.Setenv(SafetyOnly, "")
	for want, violations := range map[string][]Violation{
		"replay: go test\n":                      {late},
		"replay: " + SafetyOnly + "=1 go test\n": {late, unclassified},
	} {
		recorder := &errorRecorder{TB: t}
		if failed := Report(recorder, "go test", violations...); !failed || !strings.HasSuffix(recorder.errors, want) {
			t.Errorf("Report returns %t and prints %q, want a failure that ends with %q", failed, recorder.errors, want)
		}
	}
}

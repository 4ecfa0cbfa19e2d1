package suite

import (
	"fmt"
	"strings"
	"testing"
)

// ExpectParts checks how the parts of the soak check treat a run with a planted violation of a kind:
// the safety part fails only for [Safety], the other part fails for both kinds, and a failure begins
// with its kind. report must report that run. The test must not be parallel.
func ExpectParts(t *testing.T, kind Kind, report func(testing.TB)) {
	t.Helper()
	for _, safetyOnly := range []string{"", "1"} {
		t.Setenv(SafetyOnly, safetyOnly)
		recorder := &errorRecorder{TB: t}
		report(recorder)

		if kind == Waits && safetyOnly != "" {
			if recorder.errors != "" {
				t.Errorf("the safety part fails for a wait: %s", recorder.errors)
			}
		} else if !strings.HasPrefix(recorder.errors, fmt.Sprintf("[%s]", kind)) {
			t.Errorf("with %s=%s the errors are %q, want one of kind %s first", SafetyOnly, safetyOnly, recorder.errors, kind)
		}
	}
}

// errorRecorder is a test that collects the arguments of Error instead of failing.
type errorRecorder struct {
	testing.TB
	errors string
}

func (r *errorRecorder) Error(args ...any) { r.errors += fmt.Sprintln(args...) }

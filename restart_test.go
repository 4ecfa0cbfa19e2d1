package highlander

import (
	"errors"
	"slices"
	"testing"
	"time"
)

var errPaper = errors.New("no paper")

// second returns a time n seconds after an arbitrary start.
func second(n int) time.Time { return time.Unix(int64(1_000_000+n), 0).UTC() }

// twoRestartsIn5s returns a policy without siblings.
func twoRestartsIn5s() *restartPolicy {
	return &restartPolicy{limit: &restartLimit{max: 2, window: 5 * time.Second}}
}

func TestRestartPolicyJudgesExits(t *testing.T) {
	type exit struct {
		at   int // seconds; each run begins when the last one has ended
		err  error
		want verdict
	}
	for name, exits := range map[string][]exit{
		"fast failures are too fast, not too often":     {{1, errPaper, withinLimit}, {2, errPaper, withinLimit}, {3, errPaper, tooFast}},
		"slow failures are too often":                   {{10, errPaper, withinLimit}, {20, errPaper, withinLimit}, {30, errPaper, tooOften}, {40, errPaper, tooOften}},
		"a restart that is one window old still counts": {{1, nil, cleanExit}, {2, nil, cleanExit}, {6, nil, tooFast}},
		"an older restart does not":                     {{1, nil, cleanExit}, {2, nil, cleanExit}, {7, nil, cleanExit}},
		"a clean exit resets the failures in a row":     {{10, errPaper, withinLimit}, {20, errPaper, withinLimit}, {30, nil, cleanExit}, {40, errPaper, withinLimit}},
		"so does a run of a minute":                     {{10, errPaper, withinLimit}, {20, errPaper, withinLimit}, {80, errPaper, withinLimit}},
		"a shorter run does not":                        {{10, errPaper, withinLimit}, {20, errPaper, withinLimit}, {79, errPaper, tooOften}},
		"a clean exit that is too fast is a failure":    {{1, nil, cleanExit}, {2, errPaper, withinLimit}, {3, nil, tooFast}, {20, errPaper, tooOften}},
	} {
		t.Run(name, func(t *testing.T) {
			p, started := twoRestartsIn5s(), second(0)
			for _, e := range exits {
				p.noteRun(second(e.at).Sub(started), e.err == nil)
				if got := p.noteExit(second(e.at), e.err); got != e.want {
					t.Fatalf("the verdict after %d s is %d, want %d", e.at, got, e.want)
				}
				started = second(e.at)
			}
		})
	}
}

func TestSiblingsShareTheWindowButNotTheFailuresInARow(t *testing.T) {
	a := twoRestartsIn5s()
	b := &restartPolicy{limit: a.limit}
	got := []verdict{a.noteExit(second(1), errPaper), a.noteExit(second(2), errPaper), b.noteExit(second(3), errPaper), b.noteExit(second(20), errPaper)}
	if want := []verdict{withinLimit, withinLimit, tooFastWithSiblings, withinLimit}; !slices.Equal(got, want) {
		t.Errorf("the verdicts are %v, want %v", got, want)
	}
}

func TestUnhealthyChildIsNeverTooFast(t *testing.T) {
	p := twoRestartsIn5s()
	got := []verdict{p.noteFailure(), p.noteFailure(), p.noteFailure(), p.noteExit(second(0), nil)}
	if want := []verdict{withinLimit, withinLimit, tooOften, cleanExit}; !slices.Equal(got, want) {
		t.Errorf("the verdicts are %v, want %v", got, want)
	}
}

func TestCleanRunsAddUpUntilAFailure(t *testing.T) {
	p := twoRestartsIn5s()
	p.noteRun(stableAfter/2, true)
	if got := p.noteRun(stableAfter/2, true); got != stableAfter {
		t.Errorf("two clean runs were healthy for %v", got)
	}
	p.noteFailure()
	if got := p.noteRun(time.Second, true); got != time.Second || p.inRow != 1 {
		t.Errorf("after a failure the child was healthy for %v, and has %d failures in a row", got, p.inRow)
	}
}

func TestEscalationNeverLowersTheFailuresInARow(t *testing.T) {
	p := twoRestartsIn5s()
	p.noteFailure()
	p.noteEscalation(2)
	p.noteEscalation(0)
	if got := p.noteFailure(); got != tooOften {
		t.Errorf("the verdict is %d", got)
	}
	p.noteDone()
	if got := p.noteFailure(); got != withinLimit {
		t.Errorf("after the child was done, the verdict is %d", got)
	}
}

func TestRefusalNamesTheRule(t *testing.T) {
	for v, want := range map[verdict]string{
		tooOften:            `"w": more than 2 failures in a row`,
		tooFast:             `"w": more than 2 within 5s`,
		tooFastWithSiblings: `"w" and its siblings: more than 2 within 5s`,
	} {
		err := twoRestartsIn5s().refusal(v, "w", errPaper)
		want = "highlander: too many restarts of child " + want + "; the last failure: no paper"
		if err.Error() != want || !errors.Is(err, ErrTooManyRestarts) || !errors.Is(err, errPaper) {
			t.Errorf("the error is %q, want %q", err, want)
		}
	}
}

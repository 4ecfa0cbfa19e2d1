package coordinator

import (
	"fmt"
	"math"
	"runtime/debug"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// The properties that the simulations check. Every violation names the property that it breaks.
var (
	ruleOneHolder = suite.Rule{Kind: suite.Safety, Name: "one holder"}
	ruleSole      = suite.Rule{Kind: suite.Safety, Name: "with a quorum, one coordinator grants"}
	ruleTokens    = suite.Rule{Kind: suite.Safety, Name: "tokens grow"}
	ruleSaves     = suite.Rule{Kind: suite.Safety, Name: "a holder can save, and no confirmed save is lost"}
	ruleNoPanic   = suite.Rule{Kind: suite.Safety, Name: "no panic"}

	ruleProgress   = suite.Rule{Kind: suite.Waits, Name: "every wait ends"}
	ruleRecords    = suite.Rule{Kind: suite.Waits, Name: "all nodes and folders end with the same, true records"}
	ruleLargerSide = suite.Rule{Kind: suite.Waits, Name: "the holder of the larger side stays"}
	ruleSickHost   = suite.Rule{Kind: suite.Waits, Name: "a sick host does not hold up the sound ones"}
	ruleRest       = suite.Rule{Kind: suite.Waits, Name: "placement comes to rest"}
)

func (r *run) violation(rule suite.Rule, format string, args ...any) {
	v := rule.Violationf("%.4f %s", r.now.Seconds(), fmt.Sprintf(format, args...))
	r.violations = append(r.violations, v)
	r.logf("BROKEN: %s", v)
}

// play calls steps, which run the seed and check its end, and then reports the violations. With the
// flag -seed it also logs the trace.
func (r *run) play(t *testing.T, steps ...func()) {
	t.Helper()
	r.startRecording(t)
	if *oneSeed > 0 {
		r.trace = &strings.Builder{}
		defer func() { t.Log("\n" + r.trace.String()) }()
	}
	r.perform(steps...)
	r.reportSeed(t, r.violations...)
}

// perform records a panic of a step as a violation, which names the seed.
func (r *run) perform(steps ...func()) {
	defer func() {
		if cause := recover(); cause != nil {
			r.violation(ruleNoPanic, "%v\n%s", cause, debug.Stack())
		}
	}()
	for _, step := range steps {
		step()
	}
}

// reportSeed reports violations in the seed of this world.
func (w *world) reportSeed(t testing.TB, violations ...suite.Violation) {
	t.Helper()
	suite.Report(t, replay(t, fmt.Sprint("-seed ", w.seed)), violations...)
}

// replay returns the command that runs only the test t, with some flags.
func replay(t testing.TB, flags string) string {
	return fmt.Sprintf("go test ./gossip/internal/coordinator -v -run '^%s$' %s", strings.ReplaceAll(t.Name(), "/", "$/^"), flags)
}

// reportTotal reports a violation whose replay needs all seeds of a test.
func reportTotal(t testing.TB, v suite.Violation) {
	t.Helper()
	suite.Report(t, replay(t, fmt.Sprintf("-first-seed %d -seeds %d", *firstSeed, *seeds)), v)
}

func TestPartsOfTheSoakCheckFailForTheirRules(t *testing.T) {
	for name, c := range map[string]struct {
		kind  suite.Kind
		plant func(r *run, id string)
	}{
		"a token that falls": {suite.Safety, func(r *run, id string) { r.top[id] = math.MaxUint64 }},
		"two holders in the end": {suite.Safety, func(r *run, id string) {
			for _, p := range r.processes() {
				p.wants[id] = &simLease{has: true, token: r.top[id]}
			}
		}},
		"a panic": {suite.Safety, func(*run, string) { panic("planted") }},
		"no holder in the end": {suite.Waits, func(r *run, id string) {
			for _, p := range r.processes() {
				p.wants[id] = &simLease{}
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(profile{never: true}, 1)
			r.after(endAt-sec, func() { c.plant(r, r.ids[0]) })
			r.perform(r.run)
			suite.ExpectParts(t, c.kind, func(t testing.TB) { r.reportSeed(t, r.violations...) })
		})
	}
}

package compat

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

var (
	failOverCount   = flag.Uint64("failovers", 0, "draw this many fail-overs instead of running the fixed ones")
	stallCount      = flag.Uint64("stalls", 0, "draw this many short stalls instead of running the fixed fail-overs")
	failOverSeed    = flag.Uint64("failover-seed", suite.FirstSeed(), "the seed of the first drawn fail-over or stall")
	failOverBase    = flag.String("failover-base", latest.name, "the release to compare with")
	failOverSubject = flag.String("failover-subject", current.name, "the release to test")
	failOversAtOnce = flag.Int("failovers-at-once", len(fixedFailOvers), "how many fail-overs run side by side")
	failOverLogs    = flag.Bool("failover-logs", false, "print the logs of the nodes")
)

var (
	ruleOneChild   = suite.Rule{Kind: suite.Safety, Name: "one child"}
	ruleOnePrimary = suite.Rule{Kind: suite.Safety, Name: "every node is on the primary"}
	ruleNoLessSafe = suite.Rule{Kind: suite.Safety, Name: "no less safe than the release"}
	ruleWorkGoesOn = suite.Rule{Kind: suite.Waits, Name: "the work goes on"}
	ruleNoLater    = suite.Rule{Kind: suite.Waits, Name: "no later than the release"}
)

const (
	// clearlyLater is the delay from which an outcome counts as later than another. Two runs of the same
	// release differ by less, although their nodes retry only every few seconds.
	clearlyLater = 5 * time.Second

	// Whether a node times out just before or just after a move is a matter of chance. So a comparison fails
	// only if the tested release does worse in this many rounds in a row.
	comparisonRounds = 3

	// In several fixed cases, the move comes within a second of the holder's deadline. On a busy machine, chance
	// makes up to a quarter of their rounds worse.
	fixedComparisonRounds = 5
)

// TestFailOvers puts a cluster of this checkout and a cluster of a release through the same fail-overs.
func TestFailOvers(t *testing.T) {
	runOn(t, []*release{releaseNamed(t, *failOverBase)}, func(t *testing.T, base *release) {
		subject, cases := releaseNamed(t, *failOverSubject), selectFailOvers()
		for _, r := range []*release{current, subject, base} {
			r.buildProgram(t, "replicas") // build now, or the compiler would starve the first trials
		}
		sites := map[string]siteMaker{}
		for _, f := range cases {
			if sites[f.server] == nil {
				sites[f.server] = startSites[f.server](t)
			}
		}

		// The trials mostly wait, so more of them run at once than -parallel would allow.
		var running sync.WaitGroup
		var totals summary
		turns := make(chan struct{}, *failOversAtOnce)
		for name, f := range cases {
			turns <- struct{}{}
			running.Go(func() {
				t.Run(name, func(t *testing.T) { compareFailOver(t, f, subject, base, sites[f.server], &totals) })
				<-turns
			})
		}
		running.Wait()
		totals.log(t, subject, base)
	})
}

func releaseNamed(t *testing.T, name string) *release {
	all := []*release{latest, current}
	i := slices.IndexFunc(all, func(r *release) bool { return r.name == name })
	if i < 0 {
		t.Fatalf("the release is %q, want %q or %q", name, latest.name, current.name)
	}
	return all[i]
}

// selectFailOvers returns the cases by name. The name of a drawn case begins with its seed.
func selectFailOvers() map[string]failOver {
	cases := map[string]failOver{}
	add := func(count uint64, draw func(seed uint64) failOver) {
		for seed := *failOverSeed; seed < *failOverSeed+count; seed++ {
			f := draw(seed)
			cases[fmt.Sprintf("%d,%v", seed, f)] = f
		}
	}
	add(*failOverCount, drawFailOver)
	add(*stallCount, drawStall)
	if len(cases) == 0 {
		for _, f := range fixedFailOvers {
			cases[f.String()] = f
		}
	}
	return cases
}

func compareFailOver(t *testing.T, f failOver, subject, base *release, newSite siteMaker, totals *summary) {
	rounds := comparisonRounds
	if slices.Contains(fixedFailOvers, f) {
		rounds = fixedComparisonRounds
	}

	var worse []suite.Violation
	for round := range rounds {
		var got, released outcome
		var both sync.WaitGroup
		for result, r := range map[*outcome]*release{&got: subject, &released: base} {
			both.Go(func() { t.Run(r.name, func(t *testing.T) { *result = runTrial(t, r, f, newSite(t, f)) }) })
		}
		if both.Wait(); t.Failed() {
			return
		}

		t.Logf("round %d | %s: %v | %s: %v", round+1, subject.name, got, base.name, released)
		if round == 0 {
			totals.add(got, released)
		}
		if suite.Report(t, "", f.check(got)...) {
			return
		}
		if worse = f.compare(got, released); len(worse) == 0 {
			return
		}
		t.Log("worse:", worse)
	}
	suite.Report(t, "", worse...)
}

// check returns the violations that an outcome shows by itself, without a comparison with a release.
func (f failOver) check(o outcome) (violations []suite.Violation) {
	if o.overlap > 0 && (!f.needsFencing() || f.staysTogether()) {
		violations = append(violations, ruleOneChild.Violationf("children overlap for %v", o.overlap))
	}
	if !f.mustRecover() {
		return violations
	}
	if o.children > 1 {
		violations = append(violations, ruleOneChild.Violationf("%d children run in the end", o.children))
	}
	if len(o.strays) > 0 {
		violations = append(violations, ruleOnePrimary.Violationf("%v do not renew there", o.strays))
	}
	if o.children == 0 {
		violations = append(violations, ruleWorkGoesOn.Violationf("no child runs in the end"))
	}
	return violations
}

// compare returns a violation for each respect in which o is worse than released, the outcome of the base
// release.
func (f failOver) compare(o, released outcome) (violations []suite.Violation) {
	if o.overlap > 0 && (released.overlap == 0 || o.overlap > released.overlap+f.leaseTime()) {
		violations = append(violations, ruleNoLessSafe.Violationf("children overlap for %v instead of %v", o.overlap, released.overlap))
	}
	if f.keepsChild && o.stops > 0 {
		violations = append(violations, ruleWorkGoesOn.Violationf("the child was stopped"))
	}

	if f.fault == stalls {
		if o.stops > released.stops {
			violations = append(violations, ruleWorkGoesOn.Violationf("%d stops instead of %d", o.stops, released.stops))
		}
		return violations
	}

	// Do not compare the gaps if the base release kept working on the former primary, which shortens its gap.
	if released.overlap > 0 || len(released.strays) > len(o.strays) {
		return violations
	}
	allowed := clearlyLater
	if f.hasPrimary() && (f.fault == hangs || f.fault == cannotCommit) {
		// If a standby's old connection wakes first, the standby stays on the former primary until it notices,
		// a third of a TTL later, that its peers are missing. The roll call on the successor waits for that
		// standby.
		allowed += f.leaseTime() / 3
	}
	if f.isCrowd { // resting nodes may be late, and a roll call waits up to a TTL for them
		allowed += f.leaseTime()
	}
	if f.needsFencing() && f.blocksLogins() && f.wake < f.move { // until the move, only the old primary can be used
		allowed += seconds(f.move - f.wake)
	}
	// A node keeps its connection to a pooler for as long as it could still survive a stall. After that, it is
	// too late to reach the successor without stopping the child.
	mayStop := f.route == pgBouncer && f.fault == fallsSilent
	if o.gap > released.gap+allowed || o.stops > released.stops && !mayStop {
		violations = append(violations, ruleNoLater.Violationf("%d stops for %v instead of %d for %v", o.stops, o.gap, released.stops, released.gap))
	}
	return violations
}

// summary collects the first round of each case. Later rounds would bias it, because only bad cases are repeated.
type summary struct {
	mu            sync.Mutex
	got, released []outcome
}

func (s *summary) add(got, released outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got, s.released = append(s.got, got), append(s.released, released)
}

func (s *summary) log(t *testing.T, subject, base *release) {
	if len(s.got) > 0 {
		t.Logf("summary | %s: %s", subject.name, summarize(s.got, s.released))
		t.Logf("summary | %s: %s", base.name, summarize(s.released, s.released))
	}
}

func summarize(outcomes, released []outcome) string {
	var overlaps, stops, logins int
	var extraGaps []float64
	for i, o := range outcomes {
		if o.overlap > 0 {
			overlaps++
		}
		stops, logins = stops+o.stops, logins+o.logins
		extraGaps = append(extraGaps, (o.gap - released[i].gap).Seconds())
	}
	slices.Sort(extraGaps)
	return fmt.Sprintf("cases=%d overlaps=%d stops=%d logins=%d extra-gap: median=%.1f max=%.1f",
		len(outcomes), overlaps, stops, logins, extraGaps[len(extraGaps)/2], slices.Max(extraGaps))
}

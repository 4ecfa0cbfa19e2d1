package docker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// The kinds of ledger entry that testdata/app writes regularly: worker ten times a second, and fastJob once a
// second.
const (
	worker  = "worker"
	fastJob = "shop/fast"
)

var (
	oneChild    = suite.Rule{Kind: suite.Safety, Name: "one child"}
	noTickTwice = suite.Rule{Kind: suite.Safety, Name: "no tick twice"}
)

// entry is a line of the ledger.
type entry struct {
	uptime time.Duration
	host   string
	kind   string // worker, a job's id, or a mark that a job sets
	detail string // a random name of the worker's run, or the job's tick
}

// ledger is what the children on all hosts have recorded, in the order of their writes.
type ledger []entry

func parseLedger(t *testing.T, text string) (l ledger) {
	t.Helper()
	for line := range strings.Lines(text) {
		if !strings.HasSuffix(line, "\n") {
			break // the line is being written
		}
		var e entry
		var seconds float64
		if _, err := fmt.Sscan(line, &seconds, &e.host, &e.kind, &e.detail); err != nil {
			t.Fatalf("the ledger contains %q: %v", line, err)
		}
		e.uptime = time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
		l = append(l, e)
	}
	return l
}

// of returns the entries of one kind.
func (l ledger) of(kind string) ledger {
	return slices.DeleteFunc(slices.Clone(l), func(e entry) bool { return e.kind != kind })
}

// secondChildren returns a violation for each entry that a worker wrote after a newer worker had started.
func (l ledger) secondChildren() (violations []suite.Violation) {
	begun := map[string]bool{}
	var newest entry
	for _, e := range l.of(worker) {
		if !begun[e.detail] {
			begun[e.detail], newest = true, e
		}
		if e.detail != newest.detail {
			violations = append(violations, oneChild.Violationf("a worker ran on %s at %v, but the next began on %s at %v", e.host, e.uptime, newest.host, newest.uptime))
		}
	}
	return violations
}

// repeatedTicks returns a violation for each run of a tick that had already run.
func (l ledger) repeatedTicks() (violations []suite.Violation) {
	firstRuns := map[[2]string]entry{}
	for _, e := range l {
		if !strings.HasPrefix(e.kind, "shop/") {
			continue
		}
		tick := [2]string{e.kind, e.detail}
		if first, repeated := firstRuns[tick]; repeated {
			violations = append(violations, noTickTwice.Violationf("%v ran on %s at %v, and on %s at %v", tick, first.host, first.uptime, e.host, e.uptime))
		} else {
			firstRuns[tick] = e
		}
	}
	return violations
}

// longestGap returns the longest time between two consecutive entries.
func (l ledger) longestGap() (gap time.Duration) {
	for i := 1; i < len(l); i++ {
		gap = max(gap, l[i].uptime-l[i-1].uptime)
	}
	return gap
}

func TestLedgerFindsOverlapsRepeatsAndGaps(t *testing.T) {
	l := parseLedger(t, `1.00 h1 worker a
1.05 h1 shop/fast 00:01
1.06 h1 shop/report 00:01
3.50 h2 worker b
3.55 h1 worker a
3.60 h2 worker b
3.70 h2 shop/fast 00:01
3.80 h1 wor`)
	if got := l.secondChildren(); len(got) != 1 {
		t.Errorf("want one second child, got %v", got)
	}
	if got := l.repeatedTicks(); len(got) != 1 {
		t.Errorf("want one repeated tick, got %v", got)
	}
	if got := l.of(worker).longestGap(); got != 2500*time.Millisecond {
		t.Errorf("the longest gap is %v, want 2.5s", got)
	}
}

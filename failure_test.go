package highlander

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"highlander/internal/hooks"
)

func paperAt(n int) failureEvent { return newFailureEvent(second(n), "a", errPaper) }

// mustCount checks both counts. since is the second of the first failure, and is ignored if inRow is zero.
func mustCount(t *testing.T, s *failureSeries, onNode, inRow, since int) {
	t.Helper()
	want := Failure{InRow: inRow}
	if inRow > 0 {
		want.Since = second(since)
	}
	if got := valueOf(s.last); s.onNode != onNode || got.InRow != want.InRow || !got.Since.Equal(want.Since) {
		t.Fatalf("%d failures on this node and %d in all since %v; want %d and %d since %v", s.onNode, got.InRow, got.Since, onNode, inRow, want.Since)
	}
}

func TestFailureHasNoPasswordOrQueryOfAURL(t *testing.T) {
	address := "https://app:s3cret@shop/?key=" + strings.Repeat("s3cret", 200)
	f := newFailureEvent(second(1), "a", hooks.OutputError{Err: &url.Error{Op: "Get", URL: address, Err: errPaper}, Output: address})

	const want = "https://app:xxxxx@shop/?xxxxx"
	if f.Error != `Get "`+want+`": no paper` || f.Output != want {
		t.Errorf("the failure is %+v", f.Failure)
	}
}

func TestSeriesContinuesOnTheNextHolder(t *testing.T) {
	var a, b failureSeries
	a.noteFailure(paperAt(1))
	a.noteFailure(paperAt(2))

	b = b.nextLease(a.failure())
	if !b.isFailing() || b.isCrashLoop() {
		t.Errorf("after two failures elsewhere, isFailing is %v and isCrashLoop is %v", b.isFailing(), b.isCrashLoop())
	}
	b.noteFailure(paperAt(3))
	mustCount(t, &b, 1, 3, 1)
	if !b.isCrashLoop() {
		t.Error("three failures are no crash loop")
	}

	a = a.nextLease(b.failure())
	mustCount(t, &a, 2, 3, 1)
	a = a.nextLease(nil) // the cluster has lost it
	mustCount(t, &a, 2, 3, 1)
}

func TestRecoveryKeepsTheLastFailureAndModifiesNoPublishedOne(t *testing.T) {
	var s failureSeries
	if s.noteRecovery(); s.failure() != nil {
		t.Errorf("a child that has never failed shows %+v", s.failure())
	}

	s.noteFailure(paperAt(1))
	published := s.failure()
	s.noteRecovery()
	mustCount(t, &s, 0, 0, 0)
	if published.InRow != 1 || s.failure().Error != "no paper" {
		t.Errorf("the published failure is %+v, and the last one %+v", published, s.failure())
	}

	published = s.failure()
	if s.noteRecovery(); s.failure() != published {
		t.Error("a second recovery is news")
	}
	s.noteFailure(paperAt(9))
	mustCount(t, &s, 1, 1, 9)
}

func TestCleanExitEndsAnySeriesButOneOfCleanExits(t *testing.T) {
	for err, want := range map[error]int{errPaper: 0, errReturned: 1, fmt.Errorf("w/reader: %w", errReturned): 1} {
		var here, elsewhere failureSeries
		here.noteFailure(newFailureEvent(second(1), "a", err))
		elsewhere = elsewhere.nextLease(here.failure())
		for _, s := range []*failureSeries{&here, &elsewhere} {
			s.noteCleanExit()
			mustCount(t, s, 0, want, 1)
		}
	}
}

func TestUnhealthyChildCountsOnThisNodeWhenItHasStopped(t *testing.T) {
	var s failureSeries
	s.noteUnhealthy(paperAt(1))
	mustCount(t, &s, 0, 1, 1)
	s.noteUnhealthyStopped()
	mustCount(t, &s, 1, 1, 1)
}

func TestOnlyTheWorstSupervisedChildCounts(t *testing.T) {
	var s failureSeries
	s.noteFailure(paperAt(1))
	s.noteStart()
	s.noteFailureBelow(paperAt(2), "w/sub/reader", 0)
	s.noteFailureBelow(paperAt(3), "w/sub/reader", 0)
	s.noteFailureBelow(paperAt(4), "w/subway", 0)
	mustCount(t, &s, 3, 3, 1)

	s.noteRetired("w/sub")
	mustCount(t, &s, 2, 2, 1)

	s.noteStart()
	s.noteFailureBelow(paperAt(5), "w/subway", 0)
	mustCount(t, &s, 3, 3, 1)

	s.noteRecovery()
	s.noteRetired("w")
	mustCount(t, &s, 0, 0, 0)
}

func TestRecoveryTimeFollowsTheFailedRuns(t *testing.T) {
	const s, day = time.Second, 24 * time.Hour
	for name, test := range map[string]struct {
		runs []time.Duration
		want time.Duration
	}{
		"a burst":                   {[]time.Duration{0, 0, 0}, 10 * s},
		"a burst after a sound day": {[]time.Duration{day, 0, 0}, 10 * s},
		"the first time-out":        {[]time.Duration{127 * s}, 254 * s},
		"runs of different lengths": {[]time.Duration{20 * s, 30 * s, s, s}, 60 * s},
		"one failure after a day":   {[]time.Duration{day}, 10 * time.Minute},
	} {
		var series failureSeries
		for n, run := range test.runs {
			series.noteStart()
			series.noteHealthy(run)
			series.noteFailure(paperAt(n))
		}
		series.noteUncounted(paperAt(9))
		next := new(failureSeries).nextLease(series.failure())
		if got := next.recoveryTime(); got != test.want || next.inRow() != len(test.runs) {
			t.Errorf("%s: %d failures are over after %v, want %d after %v", name, next.inRow(), got, len(test.runs), test.want)
		}
	}
}

func TestSeriesOfRelease03EndsAfterAMinute(t *testing.T) {
	s := new(failureSeries).nextLease(&Failure{Time: second(40), InRow: 3, Since: second(1)})
	s.noteHealthy(59 * time.Second)
	mustCount(t, &s, 0, 3, 1)
	s.noteHealthy(time.Minute)
	mustCount(t, &s, 0, 0, 0)
}

func TestSupervisedChildRecoversWhileItsSiblingsFail(t *testing.T) {
	var s failureSeries
	for n := range 10 {
		s.noteFailureBelow(paperAt(1+n), fmt.Sprint("w/", n%2), 24*time.Hour)
	}
	mustCount(t, &s, 1, 1, 1)

	s.noteFailureBelow(paperAt(11), "w/0", time.Second)
	mustCount(t, &s, 2, 2, 1)
	s.noteCleanExitBelow("w/0")
	mustCount(t, &s, 1, 1, 1)
}

func TestBeingStuckIsNotCountedAndKeepsItsFirstTime(t *testing.T) {
	var s failureSeries
	s.noteFailure(paperAt(1))
	s.noteStuck(paperAt(2).Failure)
	s.noteStuck(paperAt(3).Failure)
	mustCount(t, &s, 1, 1, 1)
	if f := s.failure(); !f.Stuck || !f.Time.Equal(second(2)) {
		t.Errorf("while it is stuck: %+v", f)
	}
	if s.noteUnstuck(); s.failure().Stuck {
		t.Errorf("afterwards: %+v", s.failure())
	}
}

func TestSeriesOfRuns(t *testing.T) {
	run := func(tick, end int, text string) hooks.RunEnd {
		return hooks.RunEnd{Tick: second(tick), Time: second(end), Error: text}
	}
	corrected := func(end hooks.RunEnd) hooks.RunEnd {
		end.Corrects = true
		return end
	}

	// Each case follows the failures "first" and "second" of ticks 10 and 20.
	for name, test := range map[string]struct {
		end   hooks.RunEnd
		inRow int
		shown string
	}{
		"another failure":                      {run(30, 31, "third"), 3, "third"},
		"a success":                            {run(30, 31, ""), 0, "second"},
		"a success that overlaps a later tick": {run(15, 25, ""), 2, "second"},
		"a correction of the error":            {corrected(run(20, 22, "other")), 2, "other"},
		"a correction to a success":            {corrected(run(20, 22, "")), 0, "first"},
		"a correction of an earlier run":       {corrected(run(10, 12, "")), 2, "second"},
	} {
		t.Run(name, func(t *testing.T) {
			var s failureSeries
			s.noteFailure(paperAt(1)) // of the job itself, so of another series
			for _, end := range []hooks.RunEnd{run(10, 11, "first"), run(20, 21, "second"), test.end} {
				s.noteRunEnd(end)
			}
			mustCount(t, &s, 1, test.inRow, 11)
			if got := s.failure().Error; got != test.shown || s.inRow() != 0 {
				t.Errorf("it shows %q, and %d failures of the job itself; want %q and none", got, s.inRow(), test.shown)
			}
		})
	}
}

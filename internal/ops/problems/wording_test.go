package problems

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"highlander"
)

var night = time.Date(2027, 3, 1, 3, 12, 0, 0, time.UTC)

func TestMain(m *testing.M) {
	time.Local = time.UTC // the expected texts name the zone
	m.Run()
}

func TestTimeHasItsDateAndOffset(t *testing.T) {
	t.Cleanup(func() { time.Local = time.UTC })
	for want, zone := range map[string]*time.Location{
		"2027-03-01 03:12:00 UTC":    time.FixedZone("GMT", 0),
		"2027-03-01 11:12:00 +08:00": time.FixedZone("CST", 8*3600),
		"2027-02-28 21:12:00 -06:00": time.FixedZone("CST", -6*3600),
	} {
		time.Local = zone
		if got := (Problem{Kind: NoHolder, Since: night}).Text(); got != "no holder since "+want {
			t.Errorf("got %q, want the time %s", got, want)
		}
	}
}

func ended(minute int, node string, reason highlander.Reason) highlander.LeaseEnd {
	return highlander.LeaseEnd{Time: night.Add(time.Duration(minute) * time.Minute), Node: node, Reason: reason}
}

func vacant(id string, history ...highlander.LeaseEnd) highlander.IDStatus {
	return highlander.IDStatus{ID: id, State: highlander.IDVacant, History: history}
}

func running(id, node, next string, history ...highlander.LeaseEnd) highlander.IDStatus {
	return highlander.IDStatus{ID: id, State: highlander.IDRunning, Holder: highlander.Holder{ID: id, Node: node, Next: next, Since: night}, History: history}
}

func failing(failures int, id highlander.IDStatus) highlander.IDStatus {
	id.Failures = failures
	return id
}

func expectLines[T any](t *testing.T, values []T, text func(T) string, want ...string) {
	t.Helper()
	var got []string
	for _, v := range values {
		got = append(got, text(v))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func textOf(item Item) string { return item.Text }

func TestProblemsComeByUrgency(t *testing.T) {
	failedTwice := []highlander.LeaseEnd{ended(-1, "b#1", "failed"), ended(-2, "a#1", "unhealthy")}
	expectLines(t, problems([]highlander.IDStatus{
		running("alone", "a#1", ""),
		failing(2, running("blip", "a#1", "b#1")),
		{ID: "done", State: highlander.IDFinished},
		{ID: "once", State: highlander.IDFinished, Failures: 1},
		failing(3, running("loop", "a#1", "")),
		vacant("mailer", ended(0, "m1#1", "died")),
		vacant("of-an-earlier-release", ended(-5, "", "stopped")),
		failing(4, vacant("pausing", failedTwice...)),
		running("recovered", "a#1", "b#1", failedTwice...),
		failing(1, running("roaming", "a#1", "b#1", failedTwice...)),
	}), Problem.String,
		"mailer: no holder since 2027-03-01 03:12:00 UTC, last on m1, which died, froze or was cut off",
		"of-an-earlier-release: no holder since 2027-03-01 03:07:00 UTC",
		"loop: crash loop, failed 3 times in a row on a",
		"pausing: crash loop, failed 4 times in a row on b (no holder now)",
		"roaming: crash loop, failed on a as on its last two holders",
		"once: failed, and is not restarted",
		"alone: no standby, no other node would take over")
}

func TestNewsTellsEachEndOfALease(t *testing.T) {
	expectLines(t, NewsOf([]highlander.IDStatus{
		running("x", "c", "", ended(-10, "b", "died"), ended(-20, "b", "unhealthy"), ended(-30, "a", "moved")),
		vacant("y", ended(-15, "a", "evicted"), ended(-25, "b", "finished")),
	}), textOf,
		"x moved from b to c after 10m0s: b died, froze or was cut off",
		"y runs nowhere: a released it (evicted)",
		"x returned to b: b found the child unhealthy",
		"y finished on b",
		"x moved from a to b: a was asked to move it")
}

func TestManyIDsShareALine(t *testing.T) {
	var ids []highlander.IDStatus
	for i := range 2000 {
		ids = append(ids, vacant(fmt.Sprint("t", i), ended(0, "b", "died"), ended(-9, "a", "stopped")))
	}
	ids = append(ids, running("earlier", "b", "c", ended(-60, "a", "stopped")))

	expectLines(t, problems(ids), Problem.String,
		"2,000 ids (t0, t1, t2, ...): no holder since 2027-03-01 03:12:00 UTC, last on b, which died, froze or was cut off")
	expectLines(t, NewsOf(ids), textOf,
		"2,000 ids run nowhere: b died, froze or was cut off",
		"2,000 ids moved from a to b: a was stopped",
		"earlier moved from a to b after 1h0m0s: a was stopped")
}

func TestNewsOfAFlappingIDIsBoundedAndNotGrouped(t *testing.T) {
	var news News
	for i := range 1000 {
		news.Add([]Change{{ID: "x", Time: night.Add(time.Duration(i)), To: fmt.Sprint("n", i%2)}})
	}
	items := news.Items()
	if len(news.events) != maxNews || len(items) != maxNews {
		t.Fatalf("%d events and %d items", len(news.events), len(items))
	}
	expectLines(t, items[:3], textOf, "x runs on n1", "x runs on n0", "x runs on n1")
}

func TestStartTimeIsShownAsNewest(t *testing.T) {
	expectLines(t, []int64{-1, math.MaxInt32, night.UnixMilli()}, Priority, "-1", "2147483647", "newest")
}

func problems(ids []highlander.IDStatus) []Problem {
	return Assess(highlander.Report{IDs: ids}, night).Problems
}

func TestIDMovesNeitherFromNorToAnIneligibleNode(t *testing.T) {
	expectLines(t, NewsOf([]highlander.IDStatus{
		running("w", "d", "", ended(-1, "c", "ineligible"), ended(-2, "b", "ineligible"), ended(-3, "a", "stopped")),
	}), textOf,
		"w went to d after 1m0s: c failed its eligibility check",
		"w did not start on b: b failed its eligibility check",
		"w left a: a was stopped")
}

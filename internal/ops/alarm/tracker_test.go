package alarm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

// bench feeds a tracker, in the role of reporter, with a cluster report in each round.
type bench struct {
	*tracker
	t   *testing.T
	now time.Time
	ids map[string]highlander.IDStatus
	err error

	members []highlander.Member
	pause   highlander.Pause
}

func newBench(t *testing.T, ids ...string) *bench {
	b := &bench{tracker: newTracker(Program{IDs: ids}, "b#1"), t: t, now: time.Unix(1e9, 0), ids: map[string]highlander.IDStatus{}}
	b.role, b.members = reporter, []highlander.Member{{Node: b.self}}
	b.work(ids...)
	return b
}

func jobIDs(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("job%03d", i))
	}
	return ids
}

func (b *bench) work(ids ...string) {
	for _, id := range ids {
		b.ids[id] = highlander.IDStatus{ID: id, State: highlander.IDRunning, Holder: highlander.Holder{Node: "a#1", Next: "b#1", Since: b.now}}
	}
}

func (b *bench) vacate(ids ...string) {
	for _, id := range ids {
		b.ids[id] = highlander.IDStatus{ID: id, State: highlander.IDVacant}
	}
}

func (b *bench) fail(id string, f highlander.Failure) {
	status := b.ids[id]
	f.Time, f.Node = b.now, "a#1"
	status.Failure = &f
	b.ids[id] = status
}

// pass lets time pass, and returns the messages.
func (b *bench) pass(d time.Duration) (messages []Message) {
	report := highlander.Report{Members: b.members, Pause: b.pause}
	for _, id := range b.ids {
		report.IDs = append(report.IDs, id)
	}
	slices.SortFunc(report.IDs, func(x, y highlander.IDStatus) int { return strings.Compare(x.ID, y.ID) })

	for end := b.now.Add(d); b.now.Before(end); b.now = b.now.Add(interval) {
		if b.err != nil {
			messages = append(messages, b.observeError(b.now, b.err)...)
		} else {
			messages = append(messages, b.observe(b.now, report)...)
		}
	}
	return messages
}

// expect lets time pass, and compares the beginning of each message.
func (b *bench) expect(d time.Duration, want ...string) {
	b.t.Helper()
	expectTexts(b.t, b.pass(d), want...)
}

func expectTexts(t *testing.T, messages []Message, want ...string) {
	t.Helper()
	var got []string
	for _, m := range messages {
		got = append(got, m.Text)
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Fatalf("the messages are %q, want %q", got, want)
	}
}

// handOver replaces the tracker by the tracker of another node, and returns the old tracker.
func (b *bench) handOver() *tracker {
	old := b.tracker
	checkpoint, included := old.encode()
	if err := hooks.ValidateCheckpoint(checkpoint); err != nil {
		b.t.Fatal(err)
	}
	old.markStored(included)
	old.resign()

	b.tracker = newTracker(old.program, old.self)
	b.role = reporter
	b.load(checkpoint)
	return old
}

func TestProblemMustLastAndSoMustItsEnd(t *testing.T) {
	b := newBench(t, "mailer")
	b.vacate("mailer")
	b.expect(ReportAfter)
	b.work("mailer")
	b.expect(time.Minute)

	b.vacate("mailer")
	b.expect(ReportAfter)
	b.expect(interval, "mailer: no holder")
	b.work("mailer")
	b.expect(recoverAfter)
	b.vacate("mailer")
	b.expect(time.Minute)

	b.work("mailer")
	b.expect(time.Minute, "mailer: recovered (no holder since ")
}

func TestOtherProgramsAreNotReported(t *testing.T) {
	b := newBench(t, "shop")
	b.vacate("other", "shop/web")
	b.expect(time.Minute)

	b.ids["shop/job"] = highlander.IDStatus{ID: "shop/job", Checkpoint: []byte(`{"origin":{"crontab":"shop"}}`)}
	b.expect(time.Minute, "shop/job: no holder")
	delete(b.ids, "shop/job") // its line was removed
	b.expect(time.Minute, "shop/job: removed (no holder")
}

func TestFailureThatASingletonReportsOnlyGetsARecovery(t *testing.T) {
	b := newBench(t, "mailer")
	b.vacate("mailer")
	b.fail("mailer", highlander.Failure{InRow: 3})
	b.expect(time.Minute)

	b.work("mailer")
	b.expect(time.Minute, "mailer: recovered (crash loop")

	b.fail("mailer", highlander.Failure{InRow: 2})
	b.expect(time.Minute)
	b.work("mailer")
	b.expect(time.Minute)
}

func TestFailureFromBeforeTheFirstWatchIsReported(t *testing.T) {
	b := newBench(t, "new", "old")
	b.fail("new", highlander.Failure{InRow: 3, Since: b.now})
	b.fail("old", highlander.Failure{InRow: 9, Since: b.now.Add(-time.Hour)})
	b.load(nil)
	b.expect(time.Minute, "old: crash loop on a")

	b.handOver()
	b.expect(time.Minute)
}

func TestRunThatFailsBetweenTwoRoundsGetsARecovery(t *testing.T) {
	b := newBench(t, "job")
	b.expect(interval)
	b.fail("job", highlander.Failure{Tick: b.now})
	b.expect(time.Minute, "job: recovered (last run failed")

	b.handOver()
	b.expect(time.Minute)
}

// An interrupted run is recorded by the job's next holder, with a time before the vacancy.
func TestRunThatIsOlderThanTheErrorOfAnIneligibleNodeGetsARecovery(t *testing.T) {
	b := newBench(t, "job")
	b.expect(interval)
	b.fail("job", highlander.Failure{Tick: b.now})
	interrupted := b.ids["job"]

	b.now = b.now.Add(15 * time.Second)
	b.fail("job", highlander.Failure{Error: "not eligible"})
	b.expect(interval)

	b.ids["job"] = interrupted
	b.expect(time.Minute, "job: recovered (last run failed")
}

func TestJobsShareOneMessageAndOneRecovery(t *testing.T) {
	ids := jobIDs(200)
	b := newBench(t, ids...)
	b.vacate(ids[:100]...)
	b.expect(10 * time.Second)
	b.vacate(ids[100:]...)
	if messages := b.pass(ReportAfter); len(messages) != 1 || messages[0].Failure.InRow != 1 || !strings.HasSuffix(messages[0].Text, "\nand 197 more") {
		t.Fatalf("the messages are %+v", messages)
	}

	if old := b.handOver(); !old.isIdle() {
		t.Error("the checkpoint has no room for the alert")
	}
	b.work(ids[1:]...)
	b.expect(time.Minute)
	b.work(ids[0])
	b.expect(time.Minute, "job000 and 199 more: recovered")
}

func TestCauseThatReachesJobsOneByOneSendsThreeMessages(t *testing.T) {
	ids := jobIDs(10)
	b := newBench(t, ids...)
	sent := 0
	for _, id := range ids {
		b.vacate(id)
		sent += len(b.pass(time.Minute))
	}
	if sent != maxAlertsPerKind {
		t.Errorf("%d messages were sent", sent)
	}

	b.work(ids...)
	b.expect(time.Minute, "job000: recovered", "job001: recovered", "job002 and 7 more: recovered")
}

func TestNodeClosesWhatItCouldNotStore(t *testing.T) {
	ids := jobIDs(500)
	b := newBench(t, ids...)
	b.vacate(ids...)
	b.expect(ReportAfter+interval, "job000: no holder")

	b.tracker = b.handOver()
	b.work(ids...)
	b.expect(recoverAfter+interval, "job000 and 499 more: recovered")
	b.vacate(ids...)
	b.expect(ReportAfter + interval)
}

func TestOutageIsOneAlertAndHidesPasswords(t *testing.T) {
	b := newBench(t, "mailer")
	b.vacate("mailer")
	b.expect(interval)
	b.err = errors.New("dial postgres://app:secret@db: refused")
	messages := b.pass(10 * time.Minute)
	if len(messages) != 1 || messages[0].Kind != NoAnswer || strings.Contains(fmt.Sprint(messages), "secret") {
		t.Fatalf("the messages are %+v", messages)
	}

	b.err = nil
	b.expect(20*time.Second, "mailer: cluster answers again (")
	b.work("mailer")
	b.expect(time.Minute)
}

func TestUnreadableCheckpointKeepsTheOwnAlerts(t *testing.T) {
	for _, checkpoint := range []string{"", "{", "[null]", `[{"keys":"?"}]`, `{"notices":[null]}`, `{"warnings":[null]}`} {
		b := newBench(t, "mailer")
		b.add(Message{ID: "mailer", Kind: problems.NoHolder}, keyOf(b.ids["mailer"]))
		b.markStored(record{Alerts: b.alerts})
		b.load([]byte(checkpoint))
		b.expect(time.Minute, "mailer: recovered")
	}
}

func TestSurvivorReportsOnlyForALastHolderThatIsGone(t *testing.T) {
	b := newBench(t, "mailer")
	b.resign()
	b.ids["mailer"] = highlander.IDStatus{ID: "mailer", History: []highlander.LeaseEnd{{Time: b.now, Node: "a#1"}}}
	b.members = []highlander.Member{{Node: b.self}}
	b.observeLease("c#1")
	b.expect(time.Minute)

	b.observeLease("")
	b.members = []highlander.Member{{Node: "a#1"}, {Node: b.self}}
	b.expect(time.Minute)
	b.members = []highlander.Member{{Node: "a#1", SilentSince: b.now}, {Node: b.self, SilentSince: b.now}}
	b.expect(time.Minute)

	b.members = []highlander.Member{{Node: b.self}}
	b.expect(ReportAfter)
	b.expect(time.Minute, "mailer: no holder")
	b.observeLease("c#1")
	b.work("mailer")
	b.expect(time.Minute, "mailer: recovered (no holder")
}

func TestReplicaReportsAnOutageUntilItHasReachedTheCluster(t *testing.T) {
	b := newBench(t, "mailer")
	b.role, b.err = starting, errors.New("refused")
	b.program.GivesUp = true
	b.expect(time.Minute)
	b.program.GivesUp = false
	b.expect(ReportAfter)
	b.expect(time.Minute, "mailer: cluster does not answer")

	b.observeLease("a#1")
	b.err = nil
	b.expect(time.Minute, "mailer: cluster answers again")
	b.err = errors.New("refused")
	b.expect(time.Minute)
}

func TestEachReportOfAnOutageGetsItsRecoveryAfterAHandOver(t *testing.T) {
	var checkpoint []byte
	var b *bench
	for range 2 {
		b = newBench(t, "mailer")
		b.role, b.err = starting, errors.New("refused")
		b.expect(time.Minute, "mailer: cluster does not answer")
		b.role, b.err = reporter, nil
		b.load(checkpoint)
		checkpoint, _ = b.encode()
	}
	b.expect(time.Minute, "mailer: cluster answers again", "mailer: cluster answers again")
}

func TestCrashLoopThatTheClusterNeverSeesGetsARecovery(t *testing.T) {
	b := newBench(t, "mailer")
	looping := ofFailure("mailer", cronline.Source{}, highlander.Failure{InRow: 3, Since: b.now}, false)
	b.err = errors.New("refused")
	b.observeSent(looping)
	b.expect(time.Minute, "mailer: cluster does not answer")

	b.err = nil
	b.observeLease("a#1")
	b.expect(time.Minute, "mailer: recovered (crash loop", "mailer: cluster answers again")

	b.observeSent(looping) // the reporter sees this failure
	b.expect(time.Minute)
}

func TestExitSendsTheRecoveryOfAnOutageButNotOfAFailure(t *testing.T) {
	b := newBench(t, "mailer")
	b.err = errors.New("refused")
	b.expect(time.Minute, "mailer: cluster does not answer")
	expectTexts(t, b.reportLastRecoveries())

	b.err = nil
	b.observeSent(ofFailure("mailer", cronline.Source{}, highlander.Failure{InRow: 1, Since: b.now}, true))
	b.expect(interval) // the cluster has not stored the failure yet
	expectTexts(t, b.reportLastRecoveries(), "mailer: cluster answers again")
}

func TestRunThatAnOperatorHasStoppedIsNotReported(t *testing.T) {
	b := newBench(t, "job")
	job := b.ids["job"]
	job.Checkpoint = fmt.Appendf(nil, `{"cron":1,"last":"2001-01-01T00:00:00Z","results":[{"t":1000,"o":%q,"a":1,"e":%q}]}`, cron.Interrupted, cronline.ErrStopped)
	b.ids["job"] = job
	if p, _ := problems.Assess(highlander.Report{IDs: []highlander.IDStatus{job}}, b.now).ProblemOf("job"); p.Kind != problems.RunFailed {
		t.Fatalf("the problem is %v", p)
	}
	b.expect(time.Minute)
}

func TestIneligibleNodeIsNotTheLastHolder(t *testing.T) {
	id := highlander.IDStatus{History: []highlander.LeaseEnd{{Node: "a#1", Reason: highlander.ReasonIneligible}}}
	if node := lastNode(id); node != "" {
		t.Errorf("an id that was never held has the last holder %q", node)
	}
}

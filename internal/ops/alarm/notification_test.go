package alarm

import (
	"crypto/sha256"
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

// pager is a bench whose tracker calls --notify.
type pager struct {
	*bench
	refuses  func(Message) bool
	attempts int
}

func newPager(t *testing.T, ids ...string) *pager {
	p := &pager{bench: newBench(t, ids...), refuses: func(Message) bool { return false }}
	p.expect(interval)
	return p
}

// failRun lets the last run of some jobs fail.
func (p *pager) failRun(ids ...string) {
	for _, id := range ids {
		job := p.ids[id]
		job.Checkpoint = fmt.Appendf(nil, `{"cron":1,"last":"2001-01-01T00:00:00Z","results":[{"t":%d,"o":%q,"a":1}]}`, p.now.UnixMilli(), cron.Failed)
		p.ids[id] = job
		p.fail(id, highlander.Failure{Tick: p.now, Since: p.now, InRow: 1, Error: "exit 3", ExitCode: 3, Output: "no database"})
	}
}

// mend lets a run succeed after failRun. The failure stays with the id.
func (p *pager) mend(ids ...string) {
	for _, id := range ids {
		job, f := p.ids[id], *p.ids[id].Failure
		f.InRow, f.Since = 0, time.Time{}
		job.Checkpoint, job.Failure = nil, &f
		p.ids[id] = job
	}
}

func (p *pager) acknowledge(id string) {
	p.mend(id)
	job := p.ids[id]
	job.Checkpoint = fmt.Appendf(nil, `{"cron":1,"last":"2001-01-01T00:00:00Z","ack_at":%d}`, p.now.UnixMilli())
	p.ids[id] = job
}

// pass lets time pass, and returns the calls that have succeeded.
func (p *pager) pass(d time.Duration) (calls []Message) {
	for end := p.now.Add(d); p.now.Before(end); {
		now := p.now
		p.bench.pass(interval)
		p.updateNotifications(now)
		for n, m := p.nextCall(now, p.err == nil); n != nil; n, m = p.nextCall(now, p.err == nil) {
			if p.attempts++; p.refuses(m) {
				p.observeCall(now, n, m, errors.New("502"))
				continue
			}
			p.observeCall(now, n, m, nil)
			calls = append(calls, m)
		}
	}
	return calls
}

func (p *pager) expect(d time.Duration, want ...string) []Message {
	p.t.Helper()
	calls := p.pass(d)
	expectTexts(p.t, calls, want...)
	return calls
}

func TestNotifyAtTheBeginningOnceADayAndAtTheEnd(t *testing.T) {
	p := newPager(t, "sync")
	p.failRun("sync")
	calls := p.expect(interval, "sync: last run failed")
	if f := calls[0].Failure; f.ExitCode != 3 || f.Tick.IsZero() || !strings.HasSuffix(calls[0].Text, "exit 3\nno database\n"+problems.TickAdvice("sync", f.Tick)) {
		t.Errorf("the message is %+v", calls[0])
	}

	for range 2 {
		p.now = p.now.Add(remindAfter - 2*time.Minute)
		p.failRun("sync")
		p.handOver()
		p.expect(time.Minute)
		calls = append(calls, p.expect(time.Minute, "Reminder: sync: last run failed")...)
	}

	p.mend("sync")
	for _, m := range append(calls, p.expect(time.Minute, "sync: recovered")...) {
		if first := calls[0]; m.ID != first.ID || m.Kind != first.Kind || !m.Failure.Since.Equal(first.Failure.Since) {
			t.Errorf("%+v does not match %+v", m, first)
		}
	}
}

func TestNotificationHasOutputWhileTheNextFailureIsBeingStored(t *testing.T) {
	p := newPager(t, "sync")
	p.failRun("sync")
	p.ids["sync"].Failure.Tick = p.now.Add(-time.Minute)
	if m := p.expect(interval, "sync: last run failed")[0]; !strings.Contains(m.Text, "\nno database\n") {
		t.Errorf("the message is %q", m.Text)
	}
}

func TestPausedJobSendsNoReminderAndNoRecovery(t *testing.T) {
	p := newPager(t, "sync")
	p.failRun("sync")
	p.expect(time.Minute, "sync: last run failed")

	job := p.ids["sync"]
	job.Checkpoint = []byte(`{"cron":1,"last":"2001-01-01T00:00:00Z","paused":true}`)
	p.ids["sync"] = job
	p.now = p.now.Add(2 * remindAfter)
	p.expect(time.Minute)
}

func TestPauseDoesNotEndTheNotificationOfAHang(t *testing.T) {
	p := newPager(t, "sync")
	setState := func(fields string) {
		job := p.ids["sync"]
		job.Checkpoint = []byte(`{"cron":1,"last":"2001-01-01T00:00:00Z",` + fields + `}`)
		p.ids["sync"] = job
	}

	const hanging = `"run":{"t":1000,"a":1},"results":[{"t":2000,"o":"skipped","c":3}]`
	setState(hanging)
	p.expect(time.Minute, "sync: run hangs")
	setState(hanging + `,"paused":true`)
	p.expect(time.Minute)
	setState(`"paused":true,"ok_at":9000`)
	p.expect(time.Minute, "sync: recovered")
}

func TestPauseDoesNotEndTheNotificationOfAFailingCheck(t *testing.T) {
	n := notification{Kind: problems.Stuck}
	paused := highlander.IDStatus{ID: "shop", Checkpoint: []byte(cronline.Header + cronline.PauseMark)}
	for hint, want := range map[string]bool{"ineligible=no+mount%0Ashop": true, "": false} {
		if got := n.isHiddenByPause(paused, []highlander.Member{{Node: "a#1", Hint: hint}}); got != want {
			t.Errorf("with the hint %q, the recovery is held back: %t", hint, got)
		}
	}
}

func TestJobsThatBeginToFailTogetherShareANotification(t *testing.T) {
	ids := jobIDs(9)
	p := newPager(t, ids...)
	p.failRun(ids[:4]...)
	p.expect(gatherTime - interval)
	p.failRun(ids[4:8]...)
	if m := p.expect(time.Minute, "job000: last run failed")[0]; !strings.HasSuffix(m.Text, "\nand 5 more: job003, job004, job005, job006, job007") {
		t.Errorf("the message is %q", m.Text)
	}

	// Neither a further job nor the next failure of a member hides behind the others.
	p.mend(ids[1])
	p.failRun(ids[8])
	p.expect(time.Minute, "job008: last run failed")
	p.failRun(ids[1])
	p.expect(time.Minute, "job001: last run failed")

	p.mend(slices.Concat(ids[:1], ids[2:8])...)
	if m := p.expect(time.Minute, "job000 and 7 more: recovered")[0]; !strings.HasSuffix(m.Text, "\n2 still failing: job001, job008") {
		t.Errorf("the recovery is %q", m.Text)
	}
	p.mend(ids...)
	p.expect(time.Minute, "job008: recovered", "job001: recovered")
}

func TestJobThatFailsAtEverySecondTickSendsOnePairAnHour(t *testing.T) {
	p := newPager(t, "sync")
	alternate := func(hours int) (calls []Message) {
		for range 30 * hours {
			p.failRun("sync")
			calls = append(calls, p.pass(time.Minute)...)
			p.mend("sync")
			calls = append(calls, p.pass(time.Minute)...)
		}
		return calls
	}

	const failed, recovered = "sync: last run failed", "sync: recovered"
	calls := alternate(1)
	if expectTexts(t, calls, failed, recovered, failed); !strings.HasSuffix(calls[2].Text, "for an hour.") {
		t.Errorf("the message does not announce the wait: %q", calls[2].Text)
	}
	p.handOver()
	expectTexts(t, alternate(2), recovered, failed, recovered, failed)
	p.expect(2*time.Hour, recovered)
	expectTexts(t, alternate(1), failed, recovered, failed)
}

func TestResetOrRemovalEndsANotificationWithoutDelay(t *testing.T) {
	p := newPager(t, "payout")
	for range 2 {
		p.failRun("payout")
		p.expect(time.Minute, "payout: last run failed")

		p.acknowledge("payout")
		p.expect(time.Minute, "payout: acknowledged")
	}

	p.failRun("payout")
	p.expect(time.Minute, "payout: last run failed")
	delete(p.ids, "payout")
	p.expect(time.Minute, "payout: removed")
}

func TestSharedRecoveryClaimsNoSuccessForAJobThatEndedEarly(t *testing.T) {
	for how, end := range map[string]func(*pager){
		"acknowledged": func(p *pager) { p.acknowledge("payout") },
		"removed":      func(p *pager) { delete(p.ids, "payout") },
	} {
		p := newPager(t, "payout", "sync")
		p.failRun("payout", "sync")
		p.expect(time.Minute, "payout: last run failed")
		end(p)
		p.expect(time.Minute)

		p.handOver()
		p.mend("sync")
		p.expect(time.Minute, "payout and 1 more: recovered or "+how+" (")
	}
}

func TestNotificationDescribesAFailureThatTheReportStillLacks(t *testing.T) {
	p := newPager(t, "migrate")
	p.fail("migrate", highlander.Failure{Error: "an old one"})
	p.expect(time.Minute)

	f := highlander.Failure{Error: "exit 6", Time: p.now, Since: p.now, InRow: 1}
	p.observeSent(ofFailure("migrate", cronline.Source{}, f, true))
	if m := p.expect(interval, "migrate: failed")[0]; m.Failure != f {
		t.Errorf("the message has %+v", m.Failure)
	}
}

func TestWorkerThatFailsAgainRecoversWithoutDelay(t *testing.T) {
	p := newPager(t, "mailer")
	for range 2 {
		p.vacate("mailer")
		p.expect(time.Minute, "mailer: no holder")
		p.work("mailer")
		p.expect(time.Minute, "mailer: recovered")
	}
}

func TestFailedCallIsRepeatedAndDelaysOnlyItsOwnRecovery(t *testing.T) {
	p := newPager(t, "other", "sync")
	p.refuses = func(m Message) bool { return m.ID == "sync" }
	p.failRun("sync")
	if p.expect(time.Hour); p.attempts < 10 || p.attempts > 20 {
		t.Errorf("%d attempts in an hour", p.attempts)
	}
	p.mend("sync")
	p.vacate("other")
	p.expect(time.Minute, "other: no holder")

	p.handOver()
	p.refuses = func(m Message) bool { return m.IsRecovery }
	p.expect(time.Minute, "sync: last run failed, at "+problems.Time(p.ids["sync"].Failure.Time)+" on a: exit 3\nno database")
	p.refuses = func(Message) bool { return false }
	p.expect(2*time.Minute, "sync: recovered")
}

// Such a message may be refused for its text, as when a command puts it into JSON without escaping.
func TestLaterFailureDoesNotJoinAMessageThatWasRefused(t *testing.T) {
	p := newPager(t, "payout", "sync")
	p.refuses = func(m Message) bool { return m.ID == "sync" }
	p.failRun("sync")
	p.expect(time.Minute)
	p.failRun("payout")
	p.expect(time.Minute, "payout: last run failed")
}

func TestNodeWithoutTheRecordNotifiesOnlyOfTheOutage(t *testing.T) {
	p := newPager(t, "other", "sync")
	p.failRun("sync")
	p.expect(interval)

	p.err = errors.New("refused")
	p.expect(time.Minute, "other: cluster does not answer")
	p.now = p.now.Add(remindAfter)
	p.expect(time.Minute, "Reminder: other: cluster does not answer")

	p.err = nil
	p.observeLease("c#1") // it reports the failed run
	p.expect(time.Minute, "other: cluster answers again")
}

func TestAlarmOfAStandbyEndsWhenItsIDsHaveHolders(t *testing.T) {
	p := newPager(t, "backup", "sync")
	p.observeLease("a#1")
	p.observeLease("")
	p.members = []highlander.Member{{Node: p.self}, {Node: "c#1", SilentSince: p.now}}
	p.vacate("backup", "sync")
	p.expect(time.Minute, "backup: no holder")

	p.observeLease("a#1")
	p.work("backup", "sync")
	p.failRun("backup", "sync")
	p.expect(time.Minute) // the message has named backup
	p.mend("backup")
	if m := p.expect(time.Minute, "backup and 1 more: recovered (no holder")[0]; !strings.HasSuffix(m.Text, "1 still failing: sync") {
		t.Errorf("the recovery is %q", m.Text)
	}

	p.observeLease("") // as in a deploy
	p.mend("sync")
	p.expect(time.Minute)
}

func TestOnlyAStandbyLeavesAFailingJobToTheHolder(t *testing.T) {
	p := newPager(t, "backup", "sync")
	p.vacate("backup", "sync")
	p.expect(time.Minute, "backup: no holder")
	p.work("backup", "sync")
	p.failRun("sync")
	p.expect(time.Minute, "sync: last run failed")

	p.observeLease("a#1")
	p.vacate("sync")
	p.expect(time.Minute) // sync has no holder to report it
	p.work("sync")
	p.failRun("sync")
	p.expect(time.Minute, "backup and 1 more: recovered")

	// This node takes charge again before the other node has reported the job.
	p.role = reporter
	p.load([]byte("[]"))
	_, included := p.encode()
	p.markStored(included)
	p.expect(time.Minute, "sync: last run failed")
}

func TestStoredNotificationIsLeftToTheNextNode(t *testing.T) {
	p := newPager(t, "mailer")
	p.vacate("mailer")
	p.expect(time.Minute, "mailer: no holder")
	if old := p.handOver(); !old.isIdle() {
		t.Error("the old node would send a recovery, too")
	}
}

func TestDelayedRecoveryIsNotSentWhenTheErrorIsBack(t *testing.T) {
	p := newPager(t, "mailer")
	p.refuses = func(m Message) bool { return m.IsRecovery }
	p.vacate("mailer")
	p.expect(time.Minute, "mailer: no holder")
	p.work("mailer")
	p.expect(recoverAfter + interval)

	p.refuses = func(Message) bool { return false }
	p.vacate("mailer")
	p.expect(time.Minute)
}

func TestRunThatFailsDuringAHandOverIsNotified(t *testing.T) {
	p := newPager(t, "sync")
	p.failRun("sync")
	p.mend("sync")
	p.handOver()
	p.expect(time.Minute, "sync: last run failed", "sync: recovered")
}

func TestRecordHasRoomForFiftySeparateNotifications(t *testing.T) {
	var ids []string
	for i := range 200 {
		ids = append(ids, fmt.Sprintf("shop/%.6x", sha256.Sum256([]byte{byte(i)})))
	}
	slices.Sort(ids)

	p := newPager(t, ids[:50]...)
	for _, id := range ids[:50] {
		p.failRun(id)
		p.expect(gatherTime+interval, id)
		p.now = p.now.Add(997 * time.Second)
	}
	p.handOver()
	p.expect(time.Minute)

	var tooMany record
	for _, id := range ids {
		tooMany.Notifications = append(tooMany.Notifications, &notification{ID: id, Keys: keys{keyOf(highlander.IDStatus{ID: id})}})
	}
	checkpoint, included := tooMany.fit()
	if stored, ok := parseRecord(checkpoint); !ok || len(stored.Notifications) != len(included.Notifications) || len(stored.Notifications) < 50 {
		t.Errorf("the record has %d of %d notifications", len(stored.Notifications), len(included.Notifications))
	}
	if err := hooks.ValidateCheckpoint(checkpoint); err != nil {
		t.Error(err)
	}
}

func TestRecordWithNotificationsKeepsItsFormat(t *testing.T) {
	const alert = `{"id":"sync","kind":"last run failed","since":999999000,"count":1,"keys":"dcde"`
	const stored = `{"incidents":[` + alert + `}],"notices":[` + alert + `,"sent":999999010,"hold":1000000090}]}`
	p := newPager(t, "sync")
	p.load([]byte(stored))
	if checkpoint, _ := p.encode(); string(checkpoint) != stored {
		t.Errorf("the record is %s", checkpoint)
	}

	p.expect(time.Minute)
	p.expect(time.Minute, "sync: recovered")
	if checkpoint, _ := p.encode(); string(checkpoint) != "[]" {
		t.Errorf("the record is %s, want an empty one", checkpoint)
	}
}

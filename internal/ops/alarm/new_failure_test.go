package alarm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

func (p *pager) crashLoop(id string) {
	p.fail(id, highlander.Failure{InRow: 3, Since: p.now, Error: "exit 3", Output: "no such table"})
}

// pastRun is a run of a job whose tick was tick seconds ago, and which ran for took seconds.
type pastRun struct {
	outcome    cron.Outcome
	tick, took int
}

// setRuns sets the results of a job, newest first. The failed and interrupted runs count as one series of failures.
func (p *pager) setRuns(id string, runs ...pastRun) {
	var results []string
	f := highlander.Failure{Error: "exit 3", Output: "no such table"}
	for _, r := range runs {
		tick := p.now.Add(-time.Duration(r.tick) * time.Second)
		results = append(results, fmt.Sprintf(`{"t":%d,"o":%q,"a":1,"d":%d}`, tick.UnixMilli(), r.outcome, 1000*r.took))
		if r.outcome.IsFailure() {
			if f.InRow++; f.InRow == 1 {
				f.Tick, f.Time = tick, tick.Add(time.Duration(r.took)*time.Second)
			}
			f.Since = tick.Add(time.Duration(r.took) * time.Second)
		}
	}
	p.setCheckpoint(id, `{"cron":1,"last":"2001-01-01T00:00:00Z","results":[%s]}`, strings.Join(results, ","))
	p.fail(id, f)
	p.ids[id].Failure.Time = f.Time
}

// open opens an alert of the given kind, and sends its notification.
func (p *pager) open(id string, kind problems.Kind) {
	m := Message{ID: id, Kind: kind, Text: id + ": " + string(kind), Failure: highlander.Failure{Since: p.now}}
	p.add(m, keyOf(p.ids[id]))
	p.markStored(record{Alerts: p.alerts})
	p.expect(interval, m.Text)
}

func TestNoOpenErrorHidesANewFailure(t *testing.T) {
	for _, kind := range []problems.Kind{
		problems.NoHolder, problems.HolderSilent, problems.Stuck, problems.InterruptedOften,
		problems.Overdue, problems.ClockAhead, problems.RunHangs, problems.TickMissed,
	} {
		for failure, begin := range map[problems.Kind]func(*pager){
			problems.CrashLoop: func(p *pager) { p.crashLoop("x") },
			problems.RunFailed: func(p *pager) { p.setRuns("x", pastRun{cron.Failed, 45, 45}, pastRun{cron.Skipped, 15, 0}) },
		} {
			t.Run(fmt.Sprint(failure, " after ", kind), func(t *testing.T) {
				p := newPager(t, "x")
				p.open("x", kind)
				begin(p)
				if m := p.expect(interval, "x: "+string(failure))[0]; m.Kind != failure || m.Failure.Output != "no such table" {
					t.Errorf("the message is %+v", m)
				}

				p.handOver()
				p.expect(time.Minute)
				p.now = p.now.Add(remindAfter)
				p.expect(time.Minute, "Reminder: x: "+string(failure))
				p.mend("x")
				p.expect(time.Minute, "x: recovered ("+string(kind), "x: recovered ("+string(failure))
			})
		}
	}
}

func TestFailureWithTheCauseOfAnOpenErrorIsNotSent(t *testing.T) {
	for name, c := range map[string]struct {
		kind problems.Kind
		fail func(p *pager, opened time.Time)
	}{
		"the failures have left no holder": {problems.NoHolder, func(p *pager, opened time.Time) {
			p.fail("x", highlander.Failure{InRow: 3, Since: opened})
		}},
		"the child is still stuck": {problems.Stuck, func(p *pager, _ time.Time) {
			p.fail("x", highlander.Failure{InRow: 3, Since: p.now, Stuck: true})
		}},
		"the silent holder had a run": {problems.HolderSilent, func(p *pager, _ time.Time) {
			p.setRuns("x", pastRun{cron.Interrupted, 60, 0})
		}},
		"the run that hung fails": {problems.RunHangs, func(p *pager, _ time.Time) {
			p.setRuns("x", pastRun{cron.Failed, 9000, 9000}, pastRun{cron.Skipped, 4000, 0})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPager(t, "x")
			opened := p.now
			p.open("x", c.kind)
			c.fail(p, opened)
			p.expect(time.Minute)
		})
	}
}

func TestInterruptionsDoNotDelayTheEndOfACrashLoop(t *testing.T) {
	p := newPager(t, "mailer")
	p.hasLease = true
	for range 3 {
		p.expect(time.Minute)
		p.interrupt("mailer")
	}
	p.expect(time.Minute, "mailer: keeps being interrupted")
	p.crashLoop("mailer")
	p.expect(time.Minute, "mailer: crash loop")
	p.mend("mailer")
	p.expect(recoverAfter+interval, "mailer: recovered (crash loop")
	p.expect(time.Hour, "mailer: recovered (keeps being interrupted")
}

func TestHoldersThatKeepDyingAreSentBesideAnotherError(t *testing.T) {
	b := newBench(t, "mailer")
	b.vacate("mailer")
	b.expect(time.Minute, "mailer: no holder")

	b.work("mailer")
	mailer := b.ids["mailer"]
	for i := range 3 {
		death := highlander.LeaseEnd{Time: b.now.Add(-time.Duration(i) * time.Second), Node: fmt.Sprint("c#", i), Reason: highlander.ReasonDied}
		mailer.History = append(mailer.History, death)
	}
	b.ids["mailer"] = mailer
	b.expect(2*interval, "mailer: crash loop")
}

func TestInterruptedRunDoesNotHideTheNextFailure(t *testing.T) {
	p := newPager(t, "backup", "sync")
	for _, id := range p.program.IDs {
		p.setRuns(id, pastRun{cron.Interrupted, 1, 1})
	}
	first := p.expect(time.Minute, "backup: last run failed")[0]

	p.setRuns("sync", pastRun{cron.Interrupted, 1, 1}, pastRun{cron.Interrupted, 61, 1})
	p.expect(time.Minute)

	p.setRuns("sync", pastRun{cron.Failed, 1, 1}, pastRun{cron.Interrupted, 61, 1}, pastRun{cron.Interrupted, 121, 1})
	update := p.expect(time.Minute, "sync: last run failed")[0]
	if update.ID != first.ID || !update.Failure.Since.Equal(first.Failure.Since) {
		t.Errorf("%+v does not match %+v", update, first)
	}

	p.handOver()
	p.setRuns("sync", pastRun{cron.Failed, 1, 1}, pastRun{cron.Failed, 61, 1}, pastRun{cron.Interrupted, 121, 1}, pastRun{cron.Interrupted, 181, 1})
	p.expect(time.Minute)
	p.mend("backup", "sync")
	p.expect(time.Minute, "backup and 1 more: recovered")
}

func TestIDThatVanishesWithAllSessionsIsNotRemoved(t *testing.T) {
	p := newPager(t, "mailer")
	p.vacate("mailer")
	p.expect(time.Minute, "mailer: no holder")

	members := p.members
	p.members = nil
	delete(p.ids, "mailer")
	p.bench.expect(time.Minute)
	p.members = members
	p.expect(time.Minute, "mailer: removed")
}

func TestInterruptionAmongKnownFailuresCausesNoMessage(t *testing.T) {
	p := newPager(t, "sync")
	p.setRuns("sync", pastRun{cron.Failed, 2, 1})
	p.expect(time.Minute, "sync: last run failed")

	// The interrupted run began before that message, and has no duration because its node died.
	p.setRuns("sync", pastRun{cron.Failed, 1, 1}, pastRun{cron.Interrupted, 61, 0}, pastRun{cron.Failed, 62, 1})
	p.expect(time.Minute)
}

func TestRunThatFailsWhileTheMessageIsSentIsNotHidden(t *testing.T) {
	p := newPager(t, "sync")
	p.setRuns("sync", pastRun{cron.Interrupted, 10, 1})
	p.expect(time.Minute, "sync: last run failed")

	p.setRuns("sync", pastRun{cron.Failed, 65, 1}, pastRun{cron.Interrupted, 70, 1})
	p.expect(time.Minute, "sync: last run failed")
	p.expect(time.Minute)
}

// The jobs use the same database as the cluster. A lock on that database makes their runs fail, and also keeps
// the failures from being stored.
func TestFailuresThatAreNotStoredKeepTheirText(t *testing.T) {
	p := newPager(t, "backup", "sync")
	p.members = []highlander.Member{{Node: "a#1", SilentSince: p.now}, {Node: p.self}}
	p.expect(interval)
	if kind := p.problemOf(keyOf(p.ids["sync"])).Kind; kind != problems.HolderSilent {
		t.Fatalf("the problem is %q", kind)
	}

	runs := map[string]Message{}
	for _, id := range p.program.IDs {
		f := highlander.Failure{Time: p.now, Since: p.now, Tick: p.now, Node: "a#1", InRow: 1, Error: id + " is locked out"}
		runs[id] = ofFailure(id, cronline.Source{}, f, false)
	}
	p.alertOnSentRuns(runs)
	m := p.expect(gatherTime+2*interval, "backup: last run failed")[0]
	for id := range runs {
		if !strings.Contains(m.Text, runs[id].Failure.Error) {
			t.Errorf("the message lacks the error of %s: %q", id, m.Text)
		}
	}
}

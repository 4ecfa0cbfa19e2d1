package problems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"highlander"
)

func minute(n int) time.Time { return night.Add(time.Duration(n) * time.Minute) }

func with(f highlander.Failure, id highlander.IDStatus) highlander.IDStatus {
	id.Failure = &f
	return id
}

// job returns a job with a holder and a standby. In the fields of its state, @N is the time N minutes
// from night, in milliseconds, and "@N" is the same as text.
func job(fields string) highlander.IDStatus {
	if !strings.Contains(fields, `"last"`) {
		fields += `,"last":"@-1"`
	}
	for n := -120; n <= 120; n++ {
		fields = strings.ReplaceAll(fields, fmt.Sprintf(`"@%d"`, n), `"`+minute(n).Format(time.RFC3339)+`"`)
		fields = strings.ReplaceAll(fields, fmt.Sprintf("@%d,", n), fmt.Sprint(minute(n).UnixMilli(), ","))
	}
	id := running("x", "a#1", "b#1")
	id.Checkpoint = []byte(`{"cron":1,` + fields + "}")
	return id
}

func TestProblemOfAnID(t *testing.T) {
	loop := highlander.Failure{Time: minute(0), Node: "b#1", Error: "exit status 37", InRow: 14, Since: minute(-60)}
	recovered := highlander.Failure{Time: minute(-5), Node: "a#1", Error: "exit status 37"}
	heldLong := running("x", "a#1", "b#1")
	heldLong.Holder.Since = minute(-11)
	oldLoop := loop
	oldLoop.Time = minute(-11)
	deaths := []highlander.LeaseEnd{ended(0, "a#3", "died"), ended(-5, "a#2", "died"), ended(-8, "a#1", "died"), ended(-20, "a#0", "died")}
	survivor := running("x", "a#4", "b#1", deaths...)
	survivor.Holder.Since = minute(-1)
	heldAfter := func(held time.Duration, deaths ...highlander.LeaseEnd) highlander.IDStatus {
		id := running("x", "a#4", "b#1", deaths...)
		id.Holder.Since = night.Add(-held)
		return id
	}
	idleJob := job(`"next":"@0"`)
	idleJob.History = deaths
	afterOutage := func(results string) highlander.IDStatus {
		id := job(results)
		id.History = []highlander.LeaseEnd{ended(-1, "b#1", "disconnected")}
		return id
	}
	const failedRun = `"results":[{"t":@-1,"o":"failed","n":"b#1","a":1,"e":"exit status 3"}]`
	const fourRuns = `"run":{"t":@-1,"n":"a#1","a":1},"earlier":[{"t":@-2,"a":1},{"t":@-3,"a":1},{"t":@-4,"n":"a#1","a":1}]`

	for name, c := range map[string]struct {
		id   highlander.IDStatus
		want string
	}{
		"a crash loop that has just moved": {
			with(loop, running("x", "a#1", "b#1")),
			"crash loop since 2027-03-01 02:12:00 UTC, failed 14 times in a row, last on b: exit status 37",
		},
		"a crash loop in a pause": {
			with(loop, vacant("x", ended(0, "b#1", "failed"))),
			"crash loop since 2027-03-01 02:12:00 UTC, failed 14 times in a row, last on b (no holder now): exit status 37",
		},
		"a crash loop beside a node that is not eligible": {
			with(loop, vacant("x", ended(0, "a#1", "ineligible"), ended(0, "b#1", "failed"))),
			"crash loop since 2027-03-01 02:12:00 UTC, failed 14 times in a row, last on b (no holder now): exit status 37",
		},
		"a crash loop that was shut down": {
			with(loop, vacant("x", ended(0, "b#1", "stopped"))),
			"no holder since 2027-03-01 03:12:00 UTC, last on b, which was stopped",
		},
		"a failure that the holder has yet to outlast": {
			with(highlander.Failure{Time: minute(-1), Node: "b#1", Error: "no disk", InRow: 1, Since: minute(-1)}, heldAfter(time.Minute)),
			"failed recently at 2027-03-01 03:11:00 UTC, on b: no disk",
		},
		"a child that kills its process after minutes": {
			survivor,
			"crash loop since 2027-03-01 03:04:00 UTC, its last 3 holders have died or frozen, the last on a",
		},
		"a run that waits for a retry": {
			job(`"run":{"t":@-1,"o":"failed","n":"a#1","a":1,"e":"no disk"}`),
			"failed recently at 2027-03-01 03:11:00 UTC, on a, and will be tried again: no disk",
		},
		"deaths between the runs of a job":        {idleJob, ""},
		"a crash loop that is over":               {with(recovered, failing(3, running("x", "a#1", "b#1"))), ""},
		"a crash loop that 0.2 has long outlived": {with(oldLoop, heldLong), ""},
		"a child that kills its process": {
			running("x", "a#4", "b#1", deaths...),
			"crash loop since 2027-03-01 03:04:00 UTC, its last 3 holders have died or frozen, the last on a",
		},
		"a holder that survives":      {heldAfter(6*time.Minute, deaths...), ""},
		"one after a burst of deaths": {heldAfter(10*time.Second, deaths[0], deaths[0], deaths[0]), ""},
		"two deaths":                  {running("x", "a#4", "b#1", deaths[1:]...), ""},
		"an outage":                   {vacant("x", ended(0, "a#1", "disconnected")), "no holder since 2027-03-01 03:12:00 UTC, last on a, which could not reach the server"},
		"no node is eligible":         {vacant("x", ended(0, "a#1", "ineligible")), "no holder since 2027-03-01 03:12:00 UTC, last on a, which failed its eligibility check"},
		"the only eligible node has stopped": {
			vacant("x", ended(0, "c#1", "ineligible"), ended(-2, "b#1", "ineligible"), ended(-2, "a#1", "stopped")),
			"no holder since 2027-03-01 03:10:00 UTC, last on a, which was stopped, and then on c, which failed its eligibility check",
		},
		"a holder has become ineligible": {
			vacant("x", ended(0, "b#1", "ineligible"), ended(-60, "a#1", "stopped")),
			"no holder since 2027-03-01 03:12:00 UTC, last on b, which failed its eligibility check",
		},
		"a child that is stuck":     {with(highlander.Failure{Time: night, Node: "a#1", Error: "why", Stuck: true}, running("x", "a#1", "")), "stuck since 2027-03-01 03:12:00 UTC, on a: why"},
		"it was stuck elsewhere":    {with(highlander.Failure{Time: night, Node: "c#1", Stuck: true}, running("x", "a#1", "b#1")), ""},
		"a job that is on time":     {job(`"next":"@0"`), ""},
		"a job that is overdue":     {job(`"next":"@-2"`), "overdue since 2027-03-01 03:10:00 UTC, a holds it, and has not started that tick"},
		"a job that is paused":      {job(`"paused":true`), "paused, no tick runs until highlander cron resume"},
		"a job from the future":     {job(`"last":"@9"`), "clock ahead, its last tick is in the future; correct the clocks, then use highlander cron reset"},
		"a damaged job":             {job(`"last":null`), "stuck, the job's state is damaged: it has no last tick"},
		"a missed tick":             {job(`"results":[{"t":@-1,"c":1,"o":"missed"}]`), "last tick missed at 2027-03-01 03:11:00 UTC, no node could start it in time"},
		"a run that takes its time": {job(`"run":{"t":@-3,"n":"a#1","a":1},"results":[{"t":@-2,"c":2,"o":"skipped"}]`), ""},
		"a run that hangs": {
			job(`"run":{"t":@-4,"n":"a#1","a":1},"results":[{"t":@-3,"c":3,"o":"skipped"}]`),
			"run hangs since 2027-03-01 03:08:00 UTC, on a; ticks skipped for it: 3",
		},
		"a run within its time-out":      {job(`"run":{"t":@-4,"a":1,"to":3600000},"results":[{"t":@-3,"c":3,"o":"skipped"}]`), ""},
		"a run that stops at a time-out": {job(`"run":{"t":@-4,"a":1,"to":230000},"results":[{"t":@-3,"c":3,"o":"skipped"}]`), ""},
		"a retry within its time-out":    {job(`"run":{"t":@-4,"l":200000,"a":2,"to":60000},"results":[{"t":@-3,"c":3,"o":"skipped"}]`), ""},
		"overlapping runs within their time-out": {
			job(strings.ReplaceAll(fourRuns, `"a":1`, `"a":1,"to":3600000`) + `,"results":[{"t":@-5,"o":"succeeded","a":1,"d":9000}]`),
			"",
		},
		"a run that ignores its time-out": {
			job(`"run":{"t":@-4,"n":"a#1","a":1,"to":120000},"results":[{"t":@-3,"c":3,"o":"skipped"}]`),
			"run hangs since 2027-03-01 03:08:00 UTC, on a; ticks skipped for it: 3",
		},
		"a rare run that hangs": {
			job(`"run":{"t":@-120,"n":"a#1","a":1},"results":[{"t":@-61,"c":1,"o":"skipped"}]`),
			"run hangs since 2027-03-01 01:12:00 UTC, on a; ticks skipped for it: 1",
		},
		"overlapping runs that hang": {
			job(fourRuns + `,"results":[{"t":@-5,"o":"succeeded","a":1,"d":9000}]`),
			"run hangs since 2027-03-01 03:08:00 UTC, on a; no run has ended since, and 4 are going",
		},
		"rare overlapping runs that hang": {
			job(`"run":{"t":@-61,"a":1},"earlier":[{"t":@-90,"n":"a#1","a":1}],"results":[{"t":@-119,"o":"succeeded","a":1}]`),
			"run hangs since 2027-03-01 01:42:00 UTC, on a; no run has ended since, and 2 are going",
		},
		"overlapping runs that are always long": {job(fourRuns + `,"results":[{"t":@-30,"o":"succeeded","a":1,"d":300000}]`), ""},
		"overlapping runs of a new job":         {job(fourRuns), ""},
		"overlapping runs beside one that has ended": {
			job(`"run":{"t":@-1,"a":1},"earlier":[{"t":@-3,"a":1},{"t":@-4,"a":1},{"t":@-5,"a":1}],"results":[{"t":@-2,"o":"succeeded","a":1}]`),
			"",
		},
		"a success that is older than a failure": {
			job(`"results":[{"t":@-3,"o":"succeeded","a":1,"d":170000},{"t":@-1,"o":"failed","n":"b#1","a":1}]`),
			"last run failed at 2027-03-01 03:11:00 UTC, on b: [… the rest is in the log on b]",
		},
		"a success after a failure under a fast clock": {
			job(`"results":[{"t":@-1,"o":"succeeded","a":1},{"t":@60,"o":"failed","n":"b#1","a":1}]`),
			"",
		},
		"a run that an outage has cut short": {
			afterOutage(`"results":[{"t":@-2,"o":"interrupted","n":"b#1","a":1,"d":57000,"e":"lease lost"}]`),
			"last run failed at 2027-03-01 03:10:57 UTC, on b, which could not reach the server (interrupted): lease lost",
		},
		"a run that was stopped before an outage": {
			afterOutage(`"results":[{"t":@-5,"o":"interrupted","n":"b#1","a":1,"e":"stopped by an operator"}]`),
			"last run failed at 2027-03-01 03:07:00 UTC, on b (interrupted): stopped by an operator",
		},
		"a job that was stopped and paused": {
			job(`"paused":true,"results":[{"t":@-5,"o":"interrupted","n":"b#1","a":1,"e":"stopped by an operator"}]`),
			"paused, no tick runs until highlander cron resume",
		},
		"a run of 0.2 that has failed": {job(failedRun), "last run failed at 2027-03-01 03:11:00 UTC, on b: exit status 3"},
		"a job that fails every run": {
			with(highlander.Failure{Tick: minute(-1), Error: "exit status 3", InRow: 40, Since: minute(-40)}, job(failedRun)),
			"last run failed since 2027-03-01 02:32:00 UTC, 40 runs in a row, the last on b: exit status 3",
		},
		"background work that was stopped": {
			job(`"results":[{"t":@-1,"o":"succeeded","n":"a#1","a":1,"b":"stopped"}]`),
			"last run failed at 2027-03-01 03:11:00 UTC, on a (its background processes were stopped)",
		},
	} {
		if p, _ := Assess(highlander.Report{IDs: []highlander.IDStatus{c.id}}, night).ProblemOf("x"); p.Text() != c.want {
			t.Errorf("%s:\ngot  %q\nwant %q", name, p.Text(), c.want)
		}
	}
}

func TestHeadlineFollowsTheWorstProblem(t *testing.T) {
	good, alone := running("good", "a#1", "b#1"), running("alone", "a#1", "")
	failed := job(`"results":[{"t":@-1,"o":"failed","n":"b#1","a":1}]`)
	for want, ids := range map[string][]highlander.IDStatus{
		"error: Nothing runs: the cluster has no ids.":                    nil,
		"ok: All work is being done.":                                     {good},
		"warning: There are warnings, but no errors (alone: no standby).": {good, alone},
		"error: Work is not being done (x: last run failed).":             {good, alone, failed},
		"error: Work is not being done (gone: no holder, and 1 more).":    {good, alone, failed, vacant("gone")},
	} {
		if a := Assess(highlander.Report{IDs: ids}, night); fmt.Sprint(a.Severity(), ": ", a.Headline()) != want {
			t.Errorf("got %s: %s, want %s", a.Severity(), a.Headline(), want)
		}
	}
}

func TestJobWithoutAHolderIsAProblemUnlessItFollowsItsCrontab(t *testing.T) {
	name := running("shop", "b#1", "a#1")
	name.Checkpoint = []byte("crontab 1\n") // the job has yet to join
	line := vacant("x", ended(0, "a#1", "disconnected"))
	line.Checkpoint = job(`"origin":{"crontab":"shop"}`).Checkpoint

	for after, want := range map[time.Duration]Severity{time.Second: OK, time.Minute: Error} {
		if got := Assess(highlander.Report{IDs: []highlander.IDStatus{name, line}}, night.Add(after)).Severity(); got != want {
			t.Errorf("after %v the severity is %s, want %s", after, got, want)
		}
	}
}

func TestJobThatWasReleasedAfterAFailureDoesNotFollowItsCrontab(t *testing.T) {
	name := running("shop", "b#1", "a#1")
	name.Checkpoint = []byte("crontab 1\n")
	failure := highlander.Failure{Time: night, Since: night, Node: "b#1", Error: "no space left on device", InRow: 4}
	line := with(failure, vacant("x", ended(0, "b#1", highlander.ReasonFailed)))
	line.Checkpoint = job(`"origin":{"crontab":"shop"}`).Checkpoint

	a := Assess(highlander.Report{IDs: []highlander.IDStatus{name, line}}, night.Add(time.Second))
	if p, _ := a.ProblemOf("x"); a.Severity() != Error || !strings.Contains(p.Detail, failure.Error) {
		t.Errorf("the severity is %s, and the problem %q", a.Severity(), p)
	}
}

func TestManyDifferentErrorsAreBounded(t *testing.T) {
	var ids []highlander.IDStatus
	for i := range 1000 {
		failure := highlander.Failure{Time: night, Error: fmt.Sprint("tenant ", i), InRow: 3, Since: night}
		ids = append(ids, with(failure, running(fmt.Sprintf("t%03d", i), "a#1", "b#1")))
	}

	lines := problems(ids)
	expectLines(t, lines[maxLinesPerKind:], Problem.String,
		"980 ids (t020, t021, t022, ...): crash loop since 2027-03-01 03:12:00 UTC, for various reasons")
}

func TestIDWithoutAHolderMayBeForgotten(t *testing.T) {
	name, line := vacant("shop"), vacant("shop/x")
	name.Checkpoint, line.Checkpoint = []byte("crontab 1\n"), job(`"origin":{"crontab":"shop"}`).Checkpoint
	ids := []highlander.IDStatus{name, line, vacant("tom's job"), running("alone", "a#1", "")}

	expectLines(t, problems(ids), Problem.ForgetCommand, "highlander forget shop", "", `highlander forget 'tom'\''s job'`, "")
	expectLines(t, problems(append(ids, vacant("more"))), Problem.ForgetCommand, "highlander forget ID", "")
	paused := highlander.Report{IDs: ids[:1], Pause: highlander.Pause{Cause: "the server refuses writes"}}
	expectLines(t, Assess(paused, night).Problems, Problem.ForgetCommand, "", "")
}

func TestVacantIDNamesTheNodesWhoseCheckFails(t *testing.T) {
	fails := func(node, err string) highlander.Member {
		return highlander.Member{Node: node, Hint: "ineligible=" + err + "%0Ax"}
	}
	silent := fails("d#1", "old")
	silent.SilentSince = night
	for want, test := range map[string]struct {
		id      highlander.IDStatus
		members []highlander.Member
	}{
		"no holder, as the eligibility check fails on b, c: no disk":       {vacant("x"), []highlander.Member{fails("b#1", "no+disk"), fails("c#1", "no+disk"), silent}},
		"no holder, as the eligibility check fails on b, c; on b: no disk": {vacant("x"), []highlander.Member{fails("b#1", "no+disk"), fails("c#1", "no+mount")}},
		"no holder since 2027-03-01 03:12:00 UTC, last on a, which was stopped; the eligibility check fails on b: no disk": {
			vacant("x", ended(0, "a#1", "stopped")), []highlander.Member{fails("b#1", "no+disk")},
		},
		"no standby, no other node would take over; the eligibility check fails on b: no disk": {
			running("x", "a#1", ""), []highlander.Member{fails("b#1", "no+disk")},
		},
		"": {running("x", "a#1", "c#1"), []highlander.Member{fails("b#1", "no+disk")}},
		"no holder since 2027-03-01 03:12:00 UTC, last on b, which failed its eligibility check": { // as release 0.7 records it
			vacant("x", ended(0, "b#1", "ineligible")), []highlander.Member{{Node: "b#1"}},
		},
	} {
		p, _ := Assess(highlander.Report{IDs: []highlander.IDStatus{test.id}, Members: test.members}, night).ProblemOf("x")
		if p.Text() != want || p.ForgetCommand() != "" {
			t.Errorf("got %q with the advice %q, want %q", p.Text(), p.ForgetCommand(), want)
		}
	}
}

func TestIDOfAMissingNodeIsNotToBeForgotten(t *testing.T) {
	report := highlander.Report{
		IDs:     []highlander.IDStatus{vacant("lost", ended(0, "a#1", "died")), vacant("dead", ended(0, "b#1", "died")), vacant("stopped", ended(0, "a#1", "stopped"))},
		Missing: []highlander.Member{{Node: "a#1"}},
	}
	for id, want := range map[string]string{"lost": "", "dead": "highlander forget dead", "stopped": "highlander forget stopped"} {
		if p, _ := Assess(report, night).ProblemOf(id); p.Kind != NoHolder || p.ForgetCommand() != want {
			t.Errorf("%s has the problem %q with the advice %q, want %q", id, p.Kind, p.ForgetCommand(), want)
		}
	}
}

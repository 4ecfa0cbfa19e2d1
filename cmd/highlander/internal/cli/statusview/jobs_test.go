package statusview

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/problems"
)

var noon = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// storedJob returns a job with a holder and a standby. Its last and next ticks are relative to noon.
func storedJob(last, next time.Duration, fields ...string) highlander.IDStatus {
	fields = append(fields, fmt.Sprintf(`"last":%q,"next":%q`, noon.Add(last).Format(time.RFC3339), noon.Add(next).Format(time.RFC3339)))
	return highlander.IDStatus{
		ID:         "report",
		Holder:     highlander.Holder{Node: "a#1", Next: "b#1"},
		Checkpoint: []byte(`{"cron":1,"schedule":"* * * * *","zone":"UTC",` + strings.Join(fields, ",") + "}"),
	}
}

// storedResult returns a run or a series of ticks, at a tick that is relative to noon.
func storedResult(tick time.Duration, fields string) string {
	return fmt.Sprintf(`{"t":%d,%s}`, noon.Add(tick).UnixMilli(), fields)
}

func TestJobListShowsTheProblemsOfStatus(t *testing.T) {
	const m = time.Minute
	outlasting := func(ticks time.Duration) highlander.IDStatus {
		skipped := storedResult(-ticks*m, fmt.Sprintf(`"o":"skipped","c":%d`, ticks))
		return storedJob(-m, 0, `"run":`+storedResult(-(ticks+1)*m, `"a":1`), `"results":[`+skipped+`]`)
	}
	vacant, alone, stuck, damaged := storedJob(-9*m, -8*m), storedJob(0, m), storedJob(0, m), storedJob(0, m, `"earlier":[null]`)
	vacant.Holder = highlander.Holder{}
	alone.Holder.Next = ""
	stuck.Failure = &highlander.Failure{Node: "a#1", Stuck: true}
	failed := `"results":[` + storedResult(0, `"o":"failed","a":1`) + `]`

	for name, c := range map[string]struct {
		id      highlander.IDStatus
		problem problems.Kind
		state   string
	}{
		"on time":                    {storedJob(0, m), "", "waiting"},
		"a run outlasts two ticks":   {outlasting(2), "", "running for 3m0s"},
		"a run outlasts three ticks": {outlasting(3), problems.RunHangs, "running for 4m0s, run hangs"},
		"a tick has not started":     {storedJob(-3*m, -2*m), problems.Overdue, "overdue by 2m0s"},
		"queued for long":            {storedJob(-3*m, -2*m, fmt.Sprintf(`"queued":%d`, noon.Add(-2*m).UnixMilli())), problems.LongQueued, "queued too long"},
		"no holder":                  {vacant, problems.NoHolder, "no holder"},
		"no standby":                 {alone, problems.NoStandby, "no standby"},
		"the clocks differ a little": {storedJob(m/2, m), "", "waiting"},
		"a clock was far ahead":      {storedJob(9*m, 10*m), problems.ClockAhead, `clock ahead; see "highlander cron reset"`},
		"paused":                     {storedJob(0, m, `"paused":true`), problems.Paused, "paused"},
		"paused with its crontab":    {storedJob(0, m, `"paused":true,"by_crontab":true`), problems.Paused, "paused with its crontab"},
		"paused after a failure":     {storedJob(0, m, `"paused":true`, failed), problems.Paused, "paused"},
		"stuck":                      {stuck, problems.Stuck, "stuck"},
		"damaged":                    {damaged, problems.Stuck, "stuck, the job's state is damaged: an open run is null"},
	} {
		report := highlander.Report{IDs: []highlander.IDStatus{c.id}}
		list := NewJobList(report, nil, noon)
		if inList, inStatus := list.Jobs[0].Problem, New(report, noon).IDs[0].Problem; inList != c.problem || inStatus != c.problem {
			t.Errorf("%s: the list has the problem %q and status has %q, want %q", name, inList, inStatus, c.problem)
		}
		if row := strings.Split(list.Text(), "\n")[1]; !strings.HasSuffix(row, "  "+c.state) {
			t.Errorf("%s: the row is %q, want the state %q", name, row, c.state)
		}
	}
}

func TestJobListTables(t *testing.T) {
	job := storedJob(0, time.Minute, `"counts":{"failed":1}`, `"results":[`+storedResult(0, `"o":"failed","n":"a#1","a":2,"d":1500,"e":"no disk"`)+`]`)
	job.Failure = &highlander.Failure{Time: noon, Tick: noon, Node: "a#1", Error: "no disk", Output: "df:\t100%\n\x1b[2J\n"}
	report := highlander.Report{IDs: []highlander.IDStatus{{ID: "worker"}, job}}

	const want = `JOB (1)  SCHEDULE   ZONE  NEXT                  LAST RUN       HOLDER  STATE
report   * * * * *  UTC   2027-03-01T12:01:00Z  failed 0s ago  a#1     last run failed

report: 0 succeeded, 1 failed, 0 timed out, 0 interrupted, 0 missed, 0 skipped
TICK                  OUTCOME  NODE  DURATION  DETAILS
2027-03-01T12:00:00Z  failed   a#1   1.5s      attempt 2, no disk
last failure: 2027-03-01T12:00:00Z on a#1: no disk
  | df:\t100%
  | \x1b[2J
`
	if got := NewJobList(report, nil, noon).Text(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestTablesFollowTheFileAndJSONTheIDs(t *testing.T) {
	var report highlander.Report
	for i, line := range []int{34, 9, 17} {
		job := storedJob(0, time.Minute, fmt.Sprintf(`"origin":{"crontab":"shop","source":{"line":%d}}`, line))
		job.ID = fmt.Sprint("shop/", i)
		report.IDs = append(report.IDs, job)
	}

	list, view := NewJobList(report, nil, noon), New(report, noon)
	for _, text := range []string{list.Text(), view.Text()} {
		if ids := regexp.MustCompile(`(?m)^shop/\d`).FindAllString(text, -1); strings.Join(ids, " ") != "shop/1 shop/2 shop/0" {
			t.Errorf("the order is %q in\n%s", ids, text)
		}
	}
	if list.Jobs[0].ID != "shop/0" || view.IDs[0].ID != "shop/0" {
		t.Errorf("the JSON begins with %s and %s", list.Jobs[0].ID, view.IDs[0].ID)
	}
}

func TestJobListShowsWhenTheLastRunEnded(t *testing.T) {
	skipped, run := storedResult(0, `"o":"skipped"`), storedResult(-time.Minute, `"o":"succeeded","a":1,"d":60000`)
	report := highlander.Report{IDs: []highlander.IDStatus{storedJob(0, time.Minute, `"results":[`+skipped+","+run+`]`)}}
	for want, after := range map[string]time.Duration{"90s": 90 * time.Second, "60m": time.Hour, "47h": 47 * time.Hour, "3d": 80 * time.Hour} {
		if text := NewJobList(report, nil, noon.Add(after)).Text(); !strings.Contains(text, "  succeeded "+want+" ago  ") {
			t.Errorf("the age %s is missing in\n%s", want, text)
		}
	}
}

func TestJobListMarksAnAcknowledgedFailure(t *testing.T) {
	run := cron.Result{Tick: noon, Started: noon, Outcome: cron.Failed, Attempts: 1, Error: "no disk", Acknowledged: true}
	text := JobList{Jobs: []Job{{ID: "payout", Status: &cron.Status{Results: []cron.Result{run}}}}, now: noon}.Text()
	if !strings.Contains(text, "failed 0s ago, acknowledged") || !strings.Contains(text, "acknowledged, no disk") {
		t.Errorf("the table or the result lacks the mark:\n%s", text)
	}
}

func TestJobListShowsWhatIsQueued(t *testing.T) {
	going := cron.Result{Started: noon.Add(-time.Minute), Attempts: 1}
	failed := cron.Result{Outcome: cron.Failed, Attempts: 1}
	triggered := cron.Result{Outcome: cron.Interrupted, Manual: true}
	for name, c := range map[string]struct {
		status cron.Status
		want   string
	}{
		"a tick":                 {cron.Status{Queued: true}, "queued"},
		"a retry that is due":    {cron.Status{Running: &failed, RetryAt: noon.Add(-time.Second)}, "queued"},
		"a later retry":          {cron.Status{Running: &failed, RetryAt: noon.Add(time.Second)}, "retrying at 2027-03-01T12:00:01Z"},
		"a trigger beside a run": {cron.Status{Queued: true, Running: &triggered, Earlier: []cron.Result{going}}, "running for 1m0s, queued"},
	} {
		job := Job{Holder: "a#1", Status: &c.status}
		if got := job.state(noon); got != c.want {
			t.Errorf("%s: the state is %q, want %q", name, got, c.want)
		}
		if results := job.formatResults(); strings.Contains(results, "Z  interrupted") {
			t.Errorf("%s: nothing was interrupted:%s", name, results)
		}
	}
}

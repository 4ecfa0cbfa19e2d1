package statusview

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"highlander"
)

func TestMain(m *testing.M) {
	time.Local = time.UTC // the expected texts name the zone
	m.Run()
}

func TestStatusTables(t *testing.T) {
	at := time.Date(2027, 3, 1, 3, 12, 0, 0, time.UTC)
	v := New(highlander.Report{
		Members: []highlander.Member{{Node: "a#1", Since: at}, {Node: "b#1", Since: at}},
		IDs: []highlander.IDStatus{
			{ID: "api", State: "running", Holder: highlander.Holder{Node: "a#1", Token: 7, Since: at, Next: "b#1"}, Priority: at.UnixMilli(), NextPriority: 5},
			{ID: "mailer", State: "vacant", History: []highlander.LeaseEnd{{Time: at, Node: "m1#1", Reason: "died"}}},
			{ID: "report", State: "finished", Holder: highlander.Holder{Node: "a#1", Token: 9, Since: at, Meta: "\x1b[2J"}},
		},
	}, at)
	v.Server = "redis://db"

	const want = `redis://db

Work is not being done (mailer: no holder).

PROBLEMS
mailer: no holder since 2027-03-01 03:12:00 UTC, last on m1, which died, froze or was cut off
    if it was renamed or retired, run: highlander forget mailer

WHAT HAPPENED
2027-03-01 03:12:00 UTC  mailer runs nowhere: m1#1 died, froze or was cut off

NODES (2)  SINCE                    IDS
a#1        2027-03-01 03:12:00 UTC  2
b#1        2027-03-01 03:12:00 UTC  0

ID (3)  HOLDER  SINCE                    NEXT  PRIORITY        STATE                   META
api     a       2027-03-01 03:12:00 UTC  b     newest, next 5
mailer          2027-03-01 03:12:00 UTC                        no holder (died on m1)
report  a       2027-03-01 03:12:00 UTC                        finished                \x1b[2J
`
	if got := v.Text(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// busyHost returns a report of a host with four nodes, and the crontab shop with 25 jobs. The first
// jobs have failed.
func busyHost(host string, failed int, failure highlander.Failure) (report highlander.Report) {
	for i := range 4 {
		report.Members = append(report.Members, highlander.Member{Node: fmt.Sprintf("%s#%016x", host, i), Since: noon})
	}
	holder := highlander.Holder{Node: report.Members[0].Node, Since: noon, Next: report.Members[1].Node}
	failure.Node, failure.Time, failure.Tick = holder.Node, noon, noon

	report.IDs = []highlander.IDStatus{{ID: "shop", Holder: holder}}
	for line := 1; line <= 25; line++ {
		origin := fmt.Sprintf(`"origin":{"crontab":"shop","source":{"line":%d}}`, line)
		job := storedJob(0, time.Minute, origin)
		if line <= failed {
			job = storedJob(0, time.Minute, origin, `"results":[`+storedResult(0, fmt.Sprintf(`"o":"failed","a":1,"n":%q`, holder.Node))+`]`)
			job.Failure = &failure
		}
		job.ID, job.Holder = fmt.Sprint("shop/job-", line), holder
		report.IDs = append(report.IDs, job)
	}
	return report
}

func TestStatusSumsUpWhatNeedsNoAttention(t *testing.T) {
	healthy := func() highlander.Report { return busyHost("web", 0, highlander.Failure{}) }
	vacant, silent, recovered, mixed := healthy(), healthy(), healthy(), healthy()
	for i := range vacant.IDs {
		vacant.IDs[i].Holder = highlander.Holder{}
	}
	silent.Members[3].SilentSince = noon
	recovered.IDs[1].Failure = &highlander.Failure{Time: noon, Node: "web#1", Error: "code 1", Output: "reading\nno disk\n"}
	mixed.IDs[1].Holder.Next, mixed.IDs[2].Holder.Node = "db#1", "db#1"

	for name, c := range map[string]struct {
		report highlander.Report
		want   []string
	}{
		"healthy":        {healthy(), []string{`^web \(4 nodes\) .* 26$`, `^shop .*\nshop/\* \(25 jobs\) +web#0000 .* web#0000\n\n"highlander cron list.*\n\z`}},
		"five jobs fail": {busyHost("web", 5, highlander.Failure{}), []string{`(^shop/job-\d .* last run failed\n){5}shop/\* \(20 jobs\)`}},
		"no holder":      {vacant, []string{`^shop/\* \(25 jobs\) +no holder$`}},
		"a silent node":  {silent, []string{`^web#0+3 .* silent since`}},
		"a past failure": {recovered, []string{`^LAST FAILURES\n.* UTC  shop/job-1 \(line 1\) on web: code 1\n\n`}},
		"several hosts":  {mixed, []string{`^shop/\* \(24 jobs\) .* \(various\)$`, `^shop/job-2 +db `}},
	} {
		text := New(c.report, noon).Text()
		for _, want := range c.want {
			if !regexp.MustCompile("(?m)" + want).MatchString(text) {
				t.Errorf("%s: %q is missing in\n%s", name, want, text)
			}
		}
	}
}

func TestLongStatusFitsAndEndsWithTheHeadline(t *testing.T) {
	failure := highlander.Failure{Error: strings.Repeat("dial tcp: no route ", 15) + "to db", Output: strings.Repeat("ü", 300) + " refused"}
	unwrap := strings.NewReplacer(" ", "", "\n", "", "|", "").Replace
	for length := 1; length < 130; length += 4 {
		report := busyHost(strings.Repeat("h", length), 3, failure)
		report.IDs[0].Holder.Meta = "http://" + strings.Repeat("m", length)
		v := New(report, noon)
		text := v.Text()

		for line := range strings.SplitSeq(text, "\n") {
			if utf8.RuneCountInString(line) > 120 || strings.Contains(line, "ü") && !strings.HasPrefix(line, "  | ") {
				t.Fatalf("the line %q is too long, or is output without a mark", line)
			}
		}
		for _, want := range []string{failure.Error, failure.Output, report.IDs[0].Holder.Meta} {
			if !strings.Contains(unwrap(text), unwrap(want)) {
				t.Fatalf("%q is missing in\n%s", want, text)
			}
		}
		if !strings.HasSuffix(text, "\n"+v.Headline+"\n") {
			t.Fatalf("the headline is not at the end of\n%s", text)
		}
	}
}

func TestEqualErrorsAreShownOnce(t *testing.T) {
	var report highlander.Report
	add := func(id string, f highlander.Failure) {
		f.Node, f.Time, f.Output = "a#1", noon.Add(-time.Duration(len(report.IDs))*time.Second), "trace of "+f.Error
		report.IDs = append(report.IDs, highlander.IDStatus{ID: id, Holder: highlander.Holder{Node: "a#1", Next: "b#1"}, Failure: &f})
	}
	for _, id := range []string{"m1", "m2", "m3", "m4", "m5"} {
		add(id, highlander.Failure{Error: "no route"})
	}
	add("report", highlander.Failure{Error: "no disk"})
	add("queue", highlander.Failure{Error: "refused", InRow: 1})
	add("webhooks", highlander.Failure{Error: "refused", InRow: 1})

	const want = `PROBLEMS
queue: failed recently at 2027-03-01 11:59:54 UTC, on a: refused
  | trace of refused
webhooks: failed recently at 2027-03-01 11:59:53 UTC, on a: refused
  the same output as queue

LAST FAILURES
2027-03-01 12:00:00 UTC  m1, m2, m3 and 2 more, last on a: no route
2027-03-01 11:59:55 UTC  report on a: no disk

`
	if got := New(report, noon).Text(); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestReplicasOfOneHostAreToldApart(t *testing.T) {
	const first, second, other = "vm#1111aaaaaaaaaaaa", "vm#2222aaaaaaaaaaaa", "db#3333aaaaaaaaaaaa"
	text := New(highlander.Report{IDs: []highlander.IDStatus{{
		ID: "mailer", Holder: highlander.Holder{Node: second, Next: first, Since: noon},
		History: []highlander.LeaseEnd{{Time: noon, Node: first, Reason: "moved"}, {Time: noon.Add(-time.Hour), Node: other, Reason: "stopped"}},
	}}}, noon).Text()

	for _, want := range []string{
		"mailer moved from vm#1111 to vm#2222: vm#1111 was asked to move it\n",
		"mailer moved from db to vm: db was stopped\n",
		"mailer  vm#2222  2027-03-01 12:00:00 UTC  vm#1111\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
}

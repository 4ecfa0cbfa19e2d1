package problems

import (
	"fmt"
	"testing"
	"time"

	"highlander"
)

// lineOf returns a job that is a line of a crontab. fields are further ones of its state.
func lineOf(crontab string, line int, fields string) highlander.IDStatus {
	id := running(fmt.Sprint(crontab, "/", line), "a#1", "b#1")
	id.Checkpoint = fmt.Appendf(nil, `{"cron":1,"last":"2020-01-01T00:00:00Z","origin":{"crontab":%q,"source":{"line":%d}},%s}`, crontab, line, fields)
	return id
}

// failedLine returns a line whose run has failed as many seconds after night as its number says.
func failedLine(crontab string, line int, output string) highlander.IDStatus {
	at := night.Add(time.Duration(line) * time.Second)
	id := lineOf(crontab, line, fmt.Sprintf(`"results":[{"t":%d,"a":1,"n":"a#1","o":"failed","e":"code 1"}]`, at.UnixMilli()))
	id.Failure = &highlander.Failure{Time: at, Tick: at, Node: "a#1", Error: "code 1", Output: output, InRow: 1}
	return id
}

func TestFailuresShareALineOnlyWithTheSameOutput(t *testing.T) {
	ids := []highlander.IDStatus{failedLine("shop", 1, "no disk")}
	for _, line := range []int{10, 2, 7, 9} {
		ids = append(ids, failedLine("shop", line, "no route"))
	}
	withOutput := func(p Problem) string { return p.String() + " | " + p.Output }
	expectLines(t, problems(ids), withOutput,
		"4 ids (shop, lines 2, 7, 9, 10): last run failed since 2027-03-01 03:12:02 UTC, code 1 | no route",
		"shop/1: last run failed at 2027-03-01 03:12:01 UTC, on a: code 1 | no disk")

	ids[0] = failedLine("blog", 1, "no route")
	expectLines(t, problems(ids), withOutput,
		"5 ids (blog/1 (line 1), shop/10 (line 10), shop/2 (line 2), ...): last run failed since 2027-03-01 03:12:01 UTC, code 1 | no route")
	if inNews, since := NewsOf(ids)[0].Time, problems(ids)[0].Since; !inNews.Equal(since) {
		t.Errorf("the news has the time %v, and the problem %v", inNews, since)
	}
}

func TestPauseOfACrontabIsOneItem(t *testing.T) {
	at := func(second int) int64 { return night.Add(time.Duration(second) * time.Second).UnixMilli() }
	ids := []highlander.IDStatus{
		lineOf("shop", 1, fmt.Sprintf(`"paused_at":%d,"tab_resumed_at":%d`, at(5), at(9))),
		lineOf("shop", 2, fmt.Sprintf(`"tab_paused_at":%d`, at(-600))), // it has missed the last pause
	}
	for line := 3; line < 9; line++ {
		ids = append(ids, lineOf("shop", line, fmt.Sprintf(`"tab_paused_at":%d,"tab_resumed_at":%d`, at(1), at(9))))
	}
	expectLines(t, NewsOf(ids), func(item Item) string { return fmt.Sprint(item.Time.Sub(night), " ", item.Text) },
		"9s an operator resumed shop",
		"5s an operator paused shop/1 (line 1)",
		"1s an operator paused shop")
}

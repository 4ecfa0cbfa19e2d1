package problems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"highlander"
)

func TestNewsTellsOfFailedRunsAndPauses(t *testing.T) {
	at := func(minute int) time.Time { return night.Add(time.Duration(minute) * time.Minute) }
	run := func(minute int, outcome, cause string) string {
		return fmt.Sprintf(`{"t":%d,"a":1,"n":"a#1","o":%q,"e":%q}`, at(minute).UnixMilli(), outcome, cause)
	}
	job := func(id, fields string, results ...string) highlander.IDStatus {
		status := running(id, "a#1", "b#1")
		status.Checkpoint = fmt.Appendf(nil, `{"cron":1,"last":"2027-03-01T00:00:00Z",%s"results":[%s]}`, fields, strings.Join(results, ","))
		return status
	}

	report := job("report", `"origin":{"source":{"line":12}},`,
		run(-1, "failed", "no disk"),
		fmt.Sprintf(`{"t":%d,"o":"skipped","c":1}`, at(-2).UnixMilli()),
		run(-3, "failed", "no route"),
		run(-4, "succeeded", ""),
		run(-5, "interrupted", "stopped by an operator"),
		run(-7, "timed-out", "stopped after 1m0s"))
	report.History = []highlander.LeaseEnd{ended(-6, "b#1", "stopped")}
	report.Failure = &highlander.Failure{Time: at(-1), Tick: at(-1), Node: "a#1", Error: "no disk"}
	recovered := job("backup", fmt.Sprintf(`"recovered_at":%d,`, at(-50).UnixMilli()), run(0, "succeeded", ""))
	recovered.Failure = &highlander.Failure{Time: at(-60), Tick: at(-60), Node: "b#1", Error: "no memory"}

	ids := []highlander.IDStatus{report, recovered, job("never-failed", fmt.Sprintf(`"recovered_at":%d,`, at(-9).UnixMilli()))}
	for i := range 30 {
		ids = append(ids, job(fmt.Sprint("shop/", i), fmt.Sprintf(`"paused_at":%d,"resumed_at":%d,`, at(-30).UnixMilli(), at(-20).UnixMilli())))
	}
	expectLines(t, NewsOf(ids), func(item Item) string { return fmt.Sprint(item.Time.Sub(night), " ", item.Bad, " ", item.Text) },
		"-1m0s true report (line 12) failed repeatedly, last on a#1: no disk",
		"-2m0s true report (line 12) skipped a tick: an earlier run was still going",
		"-5m0s false an operator stopped a run of report (line 12)",
		"-6m0s false report moved from b#1 to a#1 after 6m0s: b#1 was stopped",
		"-7m0s true report (line 12) failed on a#1: stopped after 1m0s",
		"-20m0s false an operator resumed 30 ids",
		"-30m0s false an operator paused 30 ids",
		"-50m0s false backup recovered: a run succeeded",
		"-1h0m0s true backup failed on b#1: no memory")
}

func TestNewsTellsOfLostTicksOnceForEachOutcome(t *testing.T) {
	expectLines(t, NewsOf([]highlander.IDStatus{job(resultsOf("rtrsrmrs"))}), func(item Item) string { return fmt.Sprint(item.Time.Sub(night), " ", item.Text) },
		"-4m0s x skipped ticks: an earlier run was still going",
		"-6m0s x missed a tick: no run could start in time")
}

func TestNewsTellsOfAPausedTickAndOnceOfAMissedDay(t *testing.T) {
	id := job(`"paused_ticks":{"t":@-9,"u":@-9,"c":1},"results":[{"t":@-5,"c":1,"o":"missed"}]`)
	id.Failure = &highlander.Failure{Time: night, Tick: night.Add(-5 * time.Minute), Error: "missed"}
	expectLines(t, NewsOf([]highlander.IDStatus{id}), func(item Item) string { return item.Text },
		"x missed a tick: no run could start in time", "x did not run: its tick fell into a pause")
}

package problems

import (
	"crypto/sha256"
	"testing"

	"highlander"
	"highlander/internal/crontab/cronline"
)

func TestFailedCheckOfACrontabsHolderIsItsOnlyProblem(t *testing.T) {
	holder, key := highlander.Holder{Node: "a#1", Next: "b#1"}, sha256.Sum256([]byte("shop/sync"))
	overdue := `{"cron":1,"last":"2020-01-01T00:00:00Z","next":"2020-01-02T00:00:00Z","origin":{"crontab":"shop"}}`
	report := highlander.Report{
		Members: []highlander.Member{{Node: "a#1", Hint: "ineligible=no+mount%0Ashop"}},
		IDs: []highlander.IDStatus{
			{ID: "shop", Holder: holder, Checkpoint: append([]byte(cronline.Header), key[:4]...)},
			{ID: "shop/sync", Holder: holder, Checkpoint: []byte(overdue)},
		},
	}
	const want = "shop: stuck, on a, which starts no runs and is to hand over, as the eligibility check fails on a: no mount"
	if got := Assess(report, night).Problems; len(got) != 1 || got[0].String() != want || got[0].isFailedReload {
		t.Errorf("the problems are %q, want %q", got, want)
	}

	report.IDs = []highlander.IDStatus{{ID: "shop", Holder: holder, Checkpoint: []byte(cronline.Header + cronline.PauseMark)}}
	if got := Assess(report, night).Problems; len(got) != 1 || got[0].Kind != Paused {
		t.Errorf("during a pause, the problems are %q", got)
	}
}

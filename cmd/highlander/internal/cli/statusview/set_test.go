package statusview

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/settest"
	"highlander/internal/test/suite"
)

func TestSetIsOneRowAndAFewJobsWithProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		settest.Serve(t, node, 100, 60)
		inspect := func() highlander.Report {
			report, err := node.Inspect(t.Context())
			suite.Must(t, err)
			return report
		}
		list := func(ids ...string) JobList { return NewJobList(inspect(), ids, time.Now()) }
		expect := func(text string, maxLines int, has, lacks string) {
			t.Helper()
			if strings.Count(text, "\n") > maxLines || !strings.Contains(text, has) || strings.Contains(text, lacks) || strings.Contains(text, "crontab") {
				t.Errorf("want up to %d lines, with %q and without %q:\n%s", maxLines, has, lacks, text)
			}
		}

		synctest.Sleep(time.Minute)
		expect(New(inspect(), time.Now()).Text(), 20, "invoice (set)", "invoice/")
		synctest.Sleep(time.Hour)
		status := New(inspect(), time.Now())
		expect(status.idTable().fit(), 13, "invoice/* (30 jobs)", "invoice/059")
		expect(list().Text(), 15, "100 jobs, 40 failing", "invoice/059")
		expect(list("invoice").Text(), 105, "invoice/059", "OUTCOME")
		expect(list("invoice/059").Text(), 10, "OUTCOME", "invoice/060")

		client := cron.NewClient(node)
		suite.Must(t, client.Pause(t.Context(), "invoice"))
		synctest.Sleep(time.Hour)
		before := list("invoice")
		expect(before.Text(), 110, "paused with its set", "OUTCOME")
		suite.Must(t, client.Resume(t.Context(), "invoice"))
		expect(PausedTicksText(before, list("invoice")), 21, "and 90 more", "invoice/059")
	})
}

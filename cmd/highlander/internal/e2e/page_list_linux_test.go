//go:build ci || soak

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/ui"
)

// jobWith returns a job whose saved state has further JSON fields.
func jobWith(id, fields string) highlander.IDStatus {
	job := takenOver(id, time.Now().Add(-time.Hour))
	job.History = nil
	job.Checkpoint = fmt.Appendf(nil, `{"cron":1,"schedule":"@daily","zone":"UTC","last":%q,%s}`, time.Now().Format(time.RFC3339), fields)
	return job
}

// results returns the field with a job's results, the newest of which began at a time.
func results(newest time.Time, outcomes ...string) string {
	var list []string
	for i, outcome := range outcomes {
		list = append(list, fmt.Sprintf(`{"t":%d,"o":%q,"n":%q,"a":1,"d":1500}`, newest.Add(time.Duration(-i)*time.Minute).UnixMilli(), outcome, nodeOn(2, 0)))
	}
	return `"results":[` + strings.Join(list, ",") + "]"
}

// load opens the page anew, with a query or a fragment.
func (p *reportPage) load(t testing.TB, suffix string) {
	t.Helper()
	must(t, chromedp.Do(p.browser, chromedp.Navigate("about:blank"), chromedp.EmulateViewport(1280, 860), chromedp.Navigate(p.server.URL+suffix)))
}

func (p *reportPage) testCards(t *testing.T) {
	page, at := p.browser, time.Now().Add(-time.Minute)
	unreadable := highlander.IDStatus{ID: "unreadable", State: highlander.IDFinished, Checkpoint: []byte(`{"cron":99}`)}
	retried := jobWith("retried", fmt.Sprintf(`"run":{"t":%[1]d,"o":"failed","a":1,"e":"code 7"},"output":{"t":%[1]d,"a":1,"text":"no route"}`, at.UnixMilli()))
	p.show(jobWith("early", results(at.Add(-time.Hour), "failed")), jobWith("late", results(at, "failed")), retried, unreadable)
	p.load(t, "")
	expectText(t, page, "#verdict", `\(late: last run failed`)
	expectText(t, page, "#ids", "^late last run failed.*early last run failed")
	expectText(t, page, `[data-key="id retried"] .trouble`, "code 7.*no route$")
	click(t, page, "details of unreadable")
	expectText(t, page, `[data-key="id unreadable"] .trouble`, "format")

	const stem = "shop/php-artisan-marketplace-feeds-import-for-the-region-"
	north, south := takenOver(stem+"north", at), takenOver(stem+"south", at)
	north.Holder.Next, south.Holder.Next = "", ""
	p.showReport(highlander.Report{IDs: []highlander.IDStatus{north, south}, Members: []highlander.Member{{Node: nodeOn(2, 0)}, {Node: nodeOn(2, 1)}}})
	expectRows(t, page, north.ID+" "+south.ID)
	expectTrue(t, page, "the workers of a single host are rows", `document.querySelectorAll(".row.warn").length === 2`)
	expectTrue(t, page, "no id is cut off", `[...document.querySelectorAll(".head button")].every((id) => id.scrollWidth <= id.clientWidth)`)
	saveScreenshot(t, page, "single-host")
}

func (p *reportPage) testLinks(t *testing.T) {
	page, at := p.browser, time.Now()
	odd := []string{"token=abc", "section=news", "news", "z/a b#c%41?d=é:~:e", "z/100%"}
	var ids []highlander.IDStatus
	for _, id := range odd {
		ids = append(ids, takenOver(id, at))
	}
	for i := range 200 { // these come first, and fill the list
		ids = append(ids, takenOver(fmt.Sprint("a-", i), at))
	}
	crontab := takenOver("tab", at)
	crontab.Checkpoint = []byte(cronline.Header)
	p.show(append(ids, crontab)...)
	expectOpen := func(id string) {
		t.Helper()
		expectTrue(t, page, id+" is open in the window", `document.activeElement.ariaLabel === `+strconv.Quote("details of "+id)+` &&
			document.activeElement.ariaExpanded === "true" && document.activeElement.getBoundingClientRect().top > 0 &&
			document.activeElement.closest(".id").getBoundingClientRect().bottom <= innerHeight`)
	}

	p.load(t, "#z/100%") // as typed by hand
	expectOpen("z/100%")
	expectText(t, page, ".crontab h3", "^tab")
	run(t, page, `location.hash = "gone"`)
	expectText(t, page, "#notice.bad", "^The cluster has no id gone.$")

	var fragments []string
	for _, id := range odd[:4] {
		search(t, page, id)
		click(t, page, "details of "+id)
		fragments = append(fragments, ask(t, page, chromedp.Evaluate[string]("location.hash")))
	}
	must(t, chromedp.Do(page, chromedp.Reload()))
	expectOpen(odd[3])
	expectRows(t, page, odd[3])

	p.load(t, "")
	for i, fragment := range fragments {
		run(t, page, "location.hash = "+strconv.Quote(fragment))
		expectOpen(odd[i])
	}
	expectTrue(t, page, "no id was taken for a token", `localStorage.length === 0`)
}

func (p *reportPage) testRefreshUnderThePointer(t *testing.T) {
	page, at := p.browser, time.Now()
	show := func(failed int) {
		var jobs []highlander.IDStatus
		for i := range 60 {
			outcome := "succeeded"
			if i >= 60-failed {
				outcome = "failed"
			}
			jobs = append(jobs, jobWith(fmt.Sprintf("job-%02d", i), results(at, outcome)))
		}
		p.show(jobs...)
	}
	show(0)
	withButton := p.serve(t, ui.Options{Move: func(context.Context, string, string) error { return nil }})
	must(t, chromedp.Do(page, chromedp.Navigate(withButton.URL)))
	run(t, page, "window.time = Date.now(); Date.now = () => time")

	row := labelled("details of job-10")
	before := pointAt(t, page, row)
	show(1)
	expectText(t, page, `[data-key="id job-59"]`, "last run failed")
	expectAt(t, page, row, before)

	// Four failures add a line to the header.
	before.click(t, page)
	before = pointAt(t, page, labelled("move job-10"))
	show(4)
	expectText(t, page, "#problems", "^4 ids")
	expectAt(t, page, labelled("move job-10"), before)

	// A pointer that rests beside the buttons does not keep the cards from the top for ever.
	before = pointAt(t, page, row)
	run(t, page, "time += 60_000")
	expectText(t, page, "#ids", "^job-56 last run failed")
	expectAt(t, page, row, before)
	point{}.move(t, page)
	p.load(t, "") // the next steps use this page
}

// BenchmarkPageRefresh reports the CPU time that the browser's tab needs for a refresh with 1,000 jobs.
// Each has ten results, and all have run again before each refresh.
func BenchmarkPageRefresh(b *testing.B) {
	for _, mode := range []struct {
		name, query string
		rows        int
	}{{"first", "", 200}, {"all", "", 1000}, {"search", "?search=job+web-2", 1000}} {
		b.Run(mode.name, func(b *testing.B) {
			p := openReportPage(b)
			p.answer(func(context.Context) (ui.View, error) {
				var report highlander.Report
				for i := range 1000 {
					report.IDs = append(report.IDs, jobWith(fmt.Sprint("job-", i), results(time.Now(), slices.Repeat([]string{"succeeded"}, 10)...)))
				}
				return ui.ViewOf(report), nil
			})
			p.load(b, mode.query)
			expectTrue(b, p.browser, "the list is drawn", `document.querySelector("#more button") !== null`)
			if mode.rows > 200 {
				run(b, p.browser, `document.querySelector("#more button").click(); scrollTo(0, 5000)`)
			}
			expectTrue(b, p.browser, "all rows are drawn", `document.querySelectorAll(".id").length === `+strconv.Itoa(mode.rows))
			_, err := chromedp.Call(p.browser, performance.Enable, performance.EnableParams{})
			must(b, err)
			_, err = chromedp.Call(p.browser, network.Disable, cdp.Empty{}) // which would copy each answer
			must(b, err)

			// The page's next request shows that it has drawn the last answer.
			refresh := func() (cpuSeconds float64) {
				ask(b, p.browser, chromedp.Evaluate[bool](`new Promise((resolve) => {
					const plainFetch = fetch;
					window.fetch = (...args) => { window.fetch = plainFetch; resolve(true); return plainFetch(...args) };
				})`, chromedp.EvalAwaitPromise))
				answer, err := chromedp.Call(p.browser, performance.GetMetrics, cdp.Empty{})
				must(b, err)
				return answer.Metrics[slices.IndexFunc(answer.Metrics, func(m *performance.Metric) bool { return m.Name == "ProcessTime" })].Value
			}
			refresh()
			begin, end := refresh(), 0.0
			for b.Loop() {
				end = refresh()
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(1000*(end-begin)/float64(b.N), "cpu-ms/refresh")
		})
	}
}

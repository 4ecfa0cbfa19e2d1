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
		// An earlier scroll may end before the page hears of the link.
		run(t, page, "location.hash = "+strconv.Quote(fragment)+`; dispatchEvent(new Event("scrollend"))`)
		expectOpen(odd[i])
	}
	expectTrue(t, page, "no id was taken for a token", `localStorage.length === 0`)
}

// showJobs shows the jobs job-00 to job-59, of which some have failed.
func (p *reportPage) showJobs(failed ...int) {
	var jobs []highlander.IDStatus
	at := time.Now()
	for i := range 60 {
		outcome := "succeeded"
		if slices.Contains(failed, i) {
			outcome = "failed"
		}
		jobs = append(jobs, jobWith(fmt.Sprintf("job-%02d", i), results(at, outcome)))
	}
	p.show(jobs...)
}

func (p *reportPage) testReload(t *testing.T) {
	page := p.browser
	p.showJobs()
	p.load(t, "#job-55")
	expectTrue(t, page, "the link has scrolled", `history.state?.top > 300`)
	for _, top := range []string{"0", "200"} {
		run(t, page, "scrollTo(0, "+top+")")
		expectTrue(t, page, "the position is saved", "history.state.top === "+top)
		must(t, chromedp.Do(page, chromedp.Reload()))
		expectText(t, page, ".open", "^job-55")
		if got := ask(t, page, chromedp.Evaluate[string]("String(scrollY)")); got != top {
			t.Errorf("a reload has scrolled from %s to %s", top, got)
		}
	}

	run(t, page, `location.hash = "job-59"`)
	expectTrue(t, page, "the link has scrolled", `history.state?.top > 300`)
	run(t, page, `addEventListener("hashchange", () => (window.returned = true)); history.back()`)
	expectTrue(t, page, "Back returns to the position", `window.returned && scrollY === 200`)
}

func (p *reportPage) testSearch(t *testing.T) {
	page, at := p.browser, time.Now()
	mailer := takenOver("mailer", at)
	mailer.Holder.Node = "mx.example.com#0123456789abcdef"
	show := func(outcome string) {
		p.show(mailer, takenOver("web-cache", at), jobWith("dump", results(at, outcome)))
	}
	show("failed")
	p.load(t, "?search=cache#mailer")
	expectText(t, page, ".open", "^mailer")
	for _, step := range [][2]string{{"web", "web-cache"}, {"mx", "mailer"}, {"ai", "mailer"}, {"runn", ""}, {"mx.example.com running", "mailer"}, {"web-2 failed", "dump"}} {
		search(t, page, step[0])
		expectRows(t, page, step[1])
	}
	expectTrue(t, page, "the address has no hidden row", `location.hash === ""`)

	// An open row stays when its state changes, even out of sight.
	click(t, page, "details of dump")
	run(t, page, `document.querySelector("header").style.marginTop = "200vh"; scrollTo(0, 0)`)
	show("succeeded")
	expectText(t, page, ".row.open .results", "^✓$")

	search(t, page, "")
	expectText(t, page, ".open", "^mailer")

	name := pointAt(t, page, labelled("details of web-cache"))
	name.click(t, page)
	centreOf(t, page, `.open[data-key="id web-cache"]`)
	name.clickAgain(t, page)
	centreOf(t, page, `[data-key="id web-cache"]:not(.open)`)
	point{}.move(t, page)
}

func (p *reportPage) testRefreshUnderThePointer(t *testing.T) {
	page := p.browser
	p.showJobs()
	withButton := p.serve(t, ui.Options{Move: func(_ context.Context, _, to string) error { return fmt.Errorf("no node %q of %d bytes", to, len(to)) }})
	must(t, chromedp.Do(page, chromedp.Navigate(withButton.URL)))
	run(t, page, "window.time = Date.now(); Date.now = () => time")
	rest := func() { run(t, page, "time += 3000") }

	row, button := labelled("details of job-10"), labelled("move job-10")
	before := pointAt(t, page, row)
	p.showJobs(59)
	expectText(t, page, `[data-key="id job-59"]`, "last run failed")
	expectAt(t, page, row, before)

	// Four failures add a line to the header.
	before.click(t, page)
	before = pointAt(t, page, button)
	p.showJobs(56, 57, 58, 59)
	expectText(t, page, "#problems", "^4 ids")
	expectAt(t, page, button, before)

	// On a shared host, a move names the node. Its refusal names the host.
	click(t, page, "move job-10")
	expectText(t, page, "#notice.bad", `^no node "web-3" of 22 bytes$`)
	run(t, page, `document.getElementById("notice").click()`)

	// Under a resting mouse, cards come and go, and the row of the button becomes a card where it is.
	rest()
	expectText(t, page, "#ids", "^job-56 last run failed")
	expectAt(t, page, button, before)
	p.showJobs(10, 59)
	expectText(t, page, `.card[data-key="id job-10"]`, "last run failed")
	expectText(t, page, "#ids", "^job-59 last run failed")
	expectAt(t, page, button, before)

	// A row that only has the focus goes first too.
	pointAt(t, page, labelled("details of job-05")).click(t, page)
	pointAt(t, page, labelled("details of job-05")).click(t, page)
	point{}.move(t, page)
	p.showJobs(5, 10, 59)
	expectText(t, page, "#ids", "^job-05 last run failed")

	// A tap leaves no pointer behind, for which the headline would have to go.
	run(t, page, "scrollTo(0, 0); window.confirm = () => false")
	centreOf(t, page, labelled("move job-05")).tap(t, page)
	rest()
	p.showJobs(1, 10, 59)
	expectText(t, page, "#ids", "^job-01 last run failed")
	if top := ask(t, page, chromedp.Evaluate[float64]("scrollY")); top != 0 {
		t.Errorf("the page has scrolled to %v", top)
	}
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

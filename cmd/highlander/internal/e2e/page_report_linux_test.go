//go:build ci || soak

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/ui"
)

// expectText waits until the text of an element matches a pattern.
func expectText(t *testing.T, page context.Context, selector, pattern string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	page, cancel := context.WithTimeout(page, suite.Timeout)
	defer cancel()
	for text := ""; !wanted.MatchString(text); time.Sleep(50 * time.Millisecond) {
		next, err := chromedp.Run(page, chromedp.Evaluate[string](`document.querySelector(`+strconv.Quote(selector)+`)?.textContent ?? ""`))
		if err != nil {
			t.Fatalf("%s says %q, want %q: %v", selector, text, pattern, err)
		}
		text = next
	}
}

// expectTrue waits until an expression in the page is true.
func expectTrue(t testing.TB, page context.Context, what, expression string) {
	t.Helper()
	if _, err := chromedp.Run(page, poll[bool]("() => "+expression)); err != nil {
		t.Errorf("gave up waiting until %s: %v", what, err)
	}
}

func asPhone(t *testing.T, page context.Context) {
	t.Helper()
	must(t, chromedp.Do(page, chromedp.EmulateViewport(390, 844)))
}

// saveScreenshot writes the page into the directory of -screenshot, if that is given: as on a dark
// desktop and on a light phone.
func saveScreenshot(t *testing.T, page context.Context, name string) {
	t.Helper()
	if *screenshot == "" {
		return
	}
	save := func(suffix, scheme string, width, height int64) {
		must(t, chromedp.Do(page, chromedp.EmulateViewport(width, height)))
		ask(t, page, chromedp.Evaluate[string](`document.documentElement.style.colorScheme = "`+scheme+`"`))
		must(t, os.WriteFile(filepath.Join(*screenshot, name+suffix), ask(t, page, chromedp.CaptureScreenshot()), 0o644))
	}
	save("-phone.png", "light", 390, 1400)
	save(".png", "dark", 1280, 900)
}

// reportPage is a browser that shows reports which a test makes up. Its cluster has three hosts with
// three nodes each.
type reportPage struct {
	browser context.Context
	server  *httptest.Server
	source  atomic.Pointer[ui.Source]
}

func openReportPage(t testing.TB) *reportPage {
	t.Helper()
	p := &reportPage{browser: browser(t)}
	p.show()
	p.server = p.serve(t, ui.Options{})
	must(t, chromedp.Do(p.browser, chromedp.Navigate(p.server.URL)))
	return p
}

// serve starts a server for a page of the reports under a path, until the test ends.
func (p *reportPage) serve(t testing.TB, options ui.Options) *httptest.Server {
	handler := ui.New(func(ctx context.Context) (ui.View, error) { return (*p.source.Load())(ctx) }, options)
	t.Cleanup(handler.Close)
	server := httptest.NewServer(http.StripPrefix("/ops", handler))
	server.URL += "/ops/"
	t.Cleanup(server.Close)
	return server
}

func (p *reportPage) answer(source ui.Source) { p.source.Store(&source) }

func (p *reportPage) show(ids ...highlander.IDStatus) {
	report := highlander.Report{IDs: ids}
	for i := range 9 {
		report.Members = append(report.Members, highlander.Member{Node: nodeOn(1+i/3, i%3)})
	}
	p.showReport(report)
}

func (p *reportPage) showReport(report highlander.Report) {
	p.answer(func(context.Context) (ui.View, error) { return ui.ViewOf(report), nil })
}

func nodeOn(host, process int) string { return fmt.Sprintf("web-%d#%x%015x", host, process, host) }

// takenOver returns an id that web-2 has held since a time, 41 s after web-1 lost the server.
func takenOver(id string, since time.Time) highlander.IDStatus {
	return highlander.IDStatus{
		ID: id, State: highlander.IDRunning,
		Holder:  highlander.Holder{ID: id, Node: nodeOn(2, 0), Next: nodeOn(3, 0), Token: 1<<53 + 1, Since: since},
		History: []highlander.LeaseEnd{{Time: since.Add(-41 * time.Second), Node: nodeOn(1, 0), Reason: highlander.ReasonDisconnected}},
	}
}

// The steps share a browser, which takes seconds to start.
func TestPageShowsReports(t *testing.T) {
	t.Parallel()
	p := openReportPage(t)
	expectText(t, p.browser, "#verdict.bad", "^Nothing runs")

	t.Run("healthy", p.testHealthy)
	t.Run("problems", p.testProblems)
	t.Run("a problem of a host", p.testProblemOfHost)
	t.Run("lost hosts", p.testLostHosts)
	t.Run("forget", p.testForget)
	t.Run("text stays text", p.testText)
	t.Run("crontab", p.testCrontab)
	t.Run("many ids", p.testManyIDs)
	t.Run("cards", p.testCards)
	t.Run("links", p.testLinks)
	t.Run("reload", p.testReload)
	t.Run("search", p.testSearch)
	t.Run("refresh under the pointer", p.testRefreshUnderThePointer)
	t.Run("no answer", p.testNoAnswer)
}

func (p *reportPage) testHealthy(t *testing.T) {
	page, at := p.browser, time.Now().Add(-time.Minute)
	mailer, ranked := takenOver("mailer", at), takenOver("ranked", at)
	mailer.Failure = &highlander.Failure{Time: at, Node: nodeOn(1, 0), Error: "no route", ExitCode: 3, Output: "dialing smtp"}
	ranked.Priority, ranked.NextPriority = at.UnixMilli(), 5
	p.show(mailer, ranked, highlander.IDStatus{ID: "report", State: highlander.IDFinished})

	expectText(t, page, "#verdict.good", "^All work is being done.$")
	expectText(t, page, "#ids", `^mailer running.*priority newest, next web-3 \(priority 5\).*report finished`)
	expectText(t, page, `.holder[title$="token 9007199254740993"]`, "^web-2$")
	expectText(t, page, "#hosts", "^web-1 3 nodesstands byweb-2 3 nodesruns mailer, rankedweb-3 3 nodesstands by$")
	click(t, page, "details of mailer")
	expectText(t, page, ".last-gap", `^Had no holder for 41 s from .*: web-1 could not reach the server$`)
	expectTrue(t, page, "the gap is drawn 41 s long, in proportion to the lease after it", `(() => {
		const width = (selector) => document.querySelector(selector).width.baseVal.value;
		const heldFor = (Date.now() - `+strconv.FormatInt(at.UnixMilli(), 10)+`) / 1000;
		return Math.abs(heldFor * width(".gap") / width(".span") - 41) < 3;
	})()`)
	saveScreenshot(t, page, "healthy")

	expectText(t, page, ".last-failure", `^Last error at .* on web-1$`)
	expectText(t, page, ".failure b", `^no route \(exit code 3\)$`)
	expectText(t, page, ".failure pre", "^dialing smtp$")
	expectText(t, page, "#ids table", "web-1disconnected$")
	click(t, page, "details of mailer")
}

func (p *reportPage) testProblems(t *testing.T) {
	page, at := p.browser, time.Now().Add(-time.Minute)
	alone, looping := takenOver("alone", at), takenOver("relay", at)
	alone.Holder.Next = ""
	p.show(alone, looping)
	expectText(t, page, "#verdict.warn", "alone: no standby")

	looping.Failure = &highlander.Failure{Time: time.Now(), Node: nodeOn(2, 0), Error: "exit status 37", ExitCode: 37, InRow: 12, Since: at}
	p.show(alone, takenOver("mailer", at), looping)
	expectText(t, page, "#verdict.bad", `^Work keeps failing \(relay: crash loop\).$`)
	expectText(t, page, "#ids", `^relay crash loop.*Since .*, failed 12 times in a row.* on web-2exit status 37alone no standby.*mailer running`)
	saveScreenshot(t, page, "problems")

	asPhone(t, page)
	expectTrue(t, page, "the error is in the upper half of a phone", `document.querySelector(".failure").getBoundingClientRect().bottom < innerHeight / 2`)
}

func (p *reportPage) testProblemOfHost(t *testing.T) {
	report := highlander.Report{
		Members: []highlander.Member{{Node: nodeOn(2, 0), Warnings: highlander.MemberWarnings{Folder: "cannot write /x"}}},
	}
	p.showReport(report)
	expectText(t, p.browser, "#problems", "^web-2: bad state folder, cannot write /x$")
}

// cutOffHolder returns a report in which the cluster has lost mailer's holder on web-1, and waits for it to stop.
func cutOffHolder() highlander.Report {
	at := time.Now().Add(-5 * time.Second)
	return highlander.Report{
		Members: []highlander.Member{{Node: nodeOn(2, 0)}, {Node: nodeOn(3, 0)}},
		Missing: []highlander.Member{{Node: nodeOn(1, 0), SilentSince: at}},
		Pause:   highlander.Pause{Cause: "an unreachable node may still be stopping"},
		IDs: []highlander.IDStatus{{
			ID: "mailer", State: highlander.IDVacant,
			History: []highlander.LeaseEnd{{Time: at, Node: nodeOn(1, 0), Reason: highlander.ReasonDied}},
		}},
	}
}

func (p *reportPage) testLostHosts(t *testing.T) {
	page, report := p.browser, cutOffHolder()
	report.Missing = append(report.Missing, highlander.Member{Node: nodeOn(3, 1), SilentSince: time.Now()})
	p.showReport(report)
	expectText(t, page, "#hosts", `^web-1 missingno contact since .*\d\d:\d\d:\d\d GMT\S*web-3 2 nodesstands byweb-3#1000missingweb-2 stands by$`)
	saveScreenshot(t, page, "lost-host")

	report.Missing = nil
	p.showReport(report)
	expectText(t, page, "#hosts", "^web-2 stands byweb-3 stands by$")
}

// A page has either the button or the advice to forget an id, and both only where status has the advice.
func (p *reportPage) testForget(t *testing.T) {
	withButton := p.serve(t, ui.Options{Forget: func(context.Context, string) error { return nil }})
	for _, test := range []struct{ url, offer string }{
		{withButton.URL, "forget"},
		{p.server.URL, "If it was renamed or retired, run: highlander forget mailer"}, // the next steps use this page
	} {
		report := cutOffHolder()
		p.showReport(report)
		must(t, chromedp.Do(p.browser, chromedp.Navigate(test.url)))
		expectText(t, p.browser, ".id.bad .body", "as an unreachable node may still be stopping$")

		report.Pause, report.Missing = highlander.Pause{}, nil
		p.showReport(report)
		expectText(t, p.browser, ".id.bad .body", "which died, froze or was cut off"+test.offer+"$")
	}
}

func (p *reportPage) testText(t *testing.T) {
	text := "<img src=x>\u202e" + strings.Repeat("W", 200)
	page, id := p.browser, takenOver(text, time.Now())
	id.Holder.Meta = text
	id.Holder.Node = "<img>" + strings.Repeat("W", 120) + "#0000000000000000"
	id.Failure = &highlander.Failure{Time: time.Now(), Node: id.Holder.Node, Error: text, Output: text + "\n" + text, InRow: 3, Since: time.Now()}
	p.show(id)

	for _, selector := range []string{"#verdict", ".id b", ".id small", ".failure b", ".failure pre", "#news"} {
		expectText(t, page, selector, `<img src=x>\\u202eWWW`)
	}
	saveScreenshot(t, page, "text")
	asPhone(t, page)
	expectTrue(t, page, "no text has become markup", `document.querySelector("img") === null`)
	expectTrue(t, page, "no text is reordered", `!(document.title + document.body.textContent).includes("\u202e")`)
	expectTrue(t, page, "the page is no wider than a phone", `document.documentElement.scrollWidth <= innerWidth`)
}

func (p *reportPage) testCrontab(t *testing.T) {
	page, at := p.browser, time.Now().Add(-time.Minute)
	line := func(id string, number int, command, fields string) highlander.IDStatus {
		job := takenOver(id, at)
		job.History = nil
		job.Checkpoint = fmt.Appendf(nil, `{"cron":1,"schedule":"@daily","zone":"UTC","last":%q,"origin":{"crontab":"shop","source":{"file":"billing","line":%d,"command":%q}}%s}`,
			at.Format(time.RFC3339), number, command, fields)
		return job
	}
	failed := fmt.Sprintf(`,"results":[{"t":%d,"o":"failed","n":%q,"a":1,"d":1500,"e":"the command exited with code 37"}]`, at.UnixMilli(), nodeOn(2, 0))
	resumed := fmt.Sprintf(`,"paused_at":%d,"resumed_at":%d`, at.Add(-2*time.Hour).UnixMilli(), at.Add(-time.Hour).UnixMilli())
	p.show(line("shop/a", 10, "", resumed), line("shop/b", 9, "./purge", ""), line("shop/c", 12, "./report <img src=x>", failed))

	expectText(t, page, "#ids", `^shop/c last run failed.*line 12 of billing: ./report <img src=x>.*code 37shop/b ./purge@daily UTC.*shop/a @daily`)
	ask(t, page, chromedp.Evaluate[bool](`document.querySelector("#news button")?.click() ?? true`))
	expectText(t, page, "#news", `shop/c \(line 12 of billing\) failed on web-2: the command exited with code 37.*resumed shop/a.*paused shop/a`)
	expectTrue(t, page, "jobs have no timeline, and no text has become markup", `document.querySelector(".timeline, img") === null`)

	asPhone(t, page)
	click(t, page, "details of shop/c")
	expectText(t, page, ".open table", "web-21.5 sfailed")
	expectTrue(t, page, "the error of a run fits a phone", `document.querySelector("td:last-child")?.getBoundingClientRect().right < innerWidth`)
	saveScreenshot(t, page, "crontab")
}

func (p *reportPage) testManyIDs(t *testing.T) {
	page, at := p.browser, time.Now()
	var tenants []highlander.IDStatus
	for i := range 10_000 {
		tenants = append(tenants, takenOver(fmt.Sprint("tenant-", i), at))
	}
	for i := 9990; i < len(tenants); i++ {
		tenants[i].State, tenants[i].Holder = highlander.IDVacant, highlander.Holder{}
	}
	p.show(tenants...)

	expectText(t, page, "#problems", `^10 ids \(tenant-9990, .*: no holder since`)
	expectText(t, page, "#ids", "^tenant-9990 no holder")
	expectText(t, page, "#more", "^show 9,800 more$")
	expectText(t, page, "#news", "9,990 ids moved from web-1 to web-2 after 41s: web-1 could not reach the server")
	expectText(t, page, "#hosts", "runs 9,990 ids")
	saveScreenshot(t, page, "tenants")
}

func (p *reportPage) testNoAnswer(t *testing.T) {
	page, mailer := p.browser, takenOver("mailer", time.Now())
	p.show(mailer)
	expectText(t, page, "#verdict.good", "^All work")

	gaveUp, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	p.answer(func(context.Context) (ui.View, error) {
		<-gaveUp.Done()
		return ui.View{}, errors.New("redis://cache: no answer within 5s")
	})
	expectText(t, page, ".stale #verdict.warn", "^Waiting for an answer")
	giveUp()
	expectText(t, page, ".stale #verdict.bad", "^The cluster does not answer.$")
	expectText(t, page, "#cause", "^redis://cache: no answer within 5sBelow is what was known at")
	saveScreenshot(t, page, "no-answer")

	p.show(mailer)
	expectText(t, page, "body:not(.stale) #verdict.good", "^All work")
	p.server.Close()
	expectText(t, page, ".stale #verdict.bad", "^The server of this page does not answer.$")
}

package main

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"highlander"
	"highlander/ui"
)

// expectText waits until the text of an element matches a pattern.
func expectText(t *testing.T, page context.Context, selector, pattern string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	for text := ""; !wanted.MatchString(text); time.Sleep(20 * time.Millisecond) {
		next, err := chromedp.Run(page, chromedp.Evaluate[string](`document.querySelector(`+strconv.Quote(selector)+`)?.textContent ?? ""`))
		if err != nil {
			t.Fatalf("%s says %q, want %q: %v", selector, text, pattern, err)
		}
		text = next
	}
}

// saveScreenshot writes the window to a file beside that of -screenshot, if that is given.
func saveScreenshot(t *testing.T, page context.Context, name string) {
	t.Helper()
	if *screenshot != "" {
		must(t, os.WriteFile(filepath.Join(filepath.Dir(*screenshot), name+".png"), ask(t, page, chromedp.CaptureScreenshot()), 0o644))
	}
}

func TestPageShowsReports(t *testing.T) {
	t.Parallel()
	page := browser(t)
	var report atomic.Pointer[highlander.Report]
	show := func(ids ...highlander.IDStatus) {
		report.Store(&highlander.Report{Members: []highlander.Member{{Node: "b"}, {Node: "c"}}, IDs: ids})
	}
	show()
	handler := ui.New(func(context.Context) (ui.View, error) { return ui.ViewOf(*report.Load()), nil }, ui.Options{})
	defer handler.Close()
	server := httptest.NewServer(handler)
	defer server.Close()
	must(t, chromedp.Do(page, chromedp.Navigate(server.URL)))
	expectText(t, page, "#verdict:not(.good)", "^Nothing runs")

	at := time.Now().Add(-time.Minute)
	held := func(id string) highlander.IDStatus {
		return highlander.IDStatus{
			ID: id, State: highlander.IDRunning,
			Holder:  highlander.Holder{ID: id, Node: "b", Next: "c", Token: 1<<53 + 1, Since: at},
			History: []highlander.LeaseEnd{{Time: at, Node: "a", Reason: highlander.ReasonDied}},
		}
	}
	var tenants []highlander.IDStatus
	for i := range 2000 {
		tenants = append(tenants, held(fmt.Sprint("tenant-", i)))
	}
	show(tenants...)
	expectText(t, page, "#verdict.good", "^All 2,000 ids have one holder$")
	expectText(t, page, "#news", `^[^:]*\d\d:\d\d:\d\d2,000 ids moved from a to b: a stopped renewing$`)
	expectText(t, page, "#nodes", "^bruns 2,000 idscwaits$")
	expectText(t, page, `.holder[title="token 9007199254740993"]`, "^b$")
	if !ask(t, page, chromedp.Evaluate[bool](`document.querySelector("#news").getBoundingClientRect().bottom < innerHeight`)) {
		t.Error("the news is not on the first screen")
	}
	saveScreenshot(t, page, "tenants")

	const markup = `<img src=x>`
	looping, ranked := held(markup), held("ranked")
	looping.Failures = 4
	looping.Holder.Next = ""
	ranked.Priority = at.UnixMilli()
	ranked.NextPriority = 5
	show(looping, ranked, highlander.IDStatus{ID: "report", State: highlander.IDFinished})
	expectText(t, page, "#verdict.bad", "^"+markup+" is in a crash loop$")
	expectText(t, page, "#problems", "^"+markup+": crash loop, failed 4 times in a row on b$")
	expectText(t, page, "#ids", "^"+markup+`.*no standby.*priority newest, next c \(priority 5\).*report finished`)
	must(t, chromedp.Do(page, chromedp.Click(`[aria-label="details of ranked"]`)))
	expectText(t, page, "#ids table", "adied$")
	if ask(t, page, chromedp.Evaluate[bool](`document.querySelector("img") !== null`)) {
		t.Error("an id has become markup")
	}
	saveScreenshot(t, page, "states")
}

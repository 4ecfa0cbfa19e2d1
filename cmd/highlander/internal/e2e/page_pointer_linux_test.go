//go:build ci || soak

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"highlander"
)

// point is a position in the window.
type point struct{ X, Y float64 }

func labelled(label string) string { return "[aria-label=" + strconv.Quote(label) + "]" }

// centreOf waits for an element, and returns its centre.
func centreOf(t *testing.T, page context.Context, selector string) point {
	t.Helper()
	return ask(t, page, poll[point](`(selector) => {
		const box = document.querySelector(selector)?.getBoundingClientRect();
		return box?.height && { X: box.x + box.width / 2, Y: box.y + box.height / 2 };
	}`, selector))
}

// pointAt moves the mouse to an element, after scrolling it into the window, and returns its position.
func pointAt(t *testing.T, page context.Context, selector string) point {
	t.Helper()
	var at point
	eventually(t, func() error { // the element may move until the pointer has arrived
		centreOf(t, page, selector)
		run(t, page, `document.querySelector(`+strconv.Quote(selector)+`).scrollIntoView({ block: "nearest" })`)
		at = centreOf(t, page, selector)
		at.move(t, page)
		if now := centreOf(t, page, selector); now != at {
			return fmt.Errorf("%s has moved from %v to %v", selector, at, now)
		}
		return nil
	})
	return at
}

func (p point) move(t *testing.T, page context.Context) {
	t.Helper()
	must(t, chromedp.Do(page, chromedp.MouseEvent(chromedp.MouseMoved, p.X, p.Y)))
}

func (p point) click(t *testing.T, page context.Context) {
	t.Helper()
	must(t, chromedp.Do(page, chromedp.MouseClickXY(p.X, p.Y)))
}

func (p point) tap(t *testing.T, page context.Context) {
	t.Helper()
	_, err := chromedp.Call(page, input.DispatchTouchEvent, input.DispatchTouchEventParams{Type: "touchStart", TouchPoints: []*input.TouchPoint{{X: p.X, Y: p.Y}}})
	must(t, err)
	_, err = chromedp.Call(page, input.DispatchTouchEvent, input.DispatchTouchEventParams{Type: "touchEnd", TouchPoints: []*input.TouchPoint{}})
	must(t, err)
}

// clickAgain is the second click of a double click.
func (p point) clickAgain(t *testing.T, page context.Context) {
	t.Helper()
	must(t, chromedp.Do(page, chromedp.MouseClickXY(p.X, p.Y, chromedp.ClickCount(2))))
}

// expectAt checks that an element is still at a position, apart from rounding.
func expectAt(t *testing.T, page context.Context, selector string, want point) {
	t.Helper()
	if got := centreOf(t, page, selector); max(got.X-want.X, want.X-got.X, got.Y-want.Y, want.Y-got.Y) > 2 {
		t.Errorf("%s has moved from %v to %v", selector, want, got)
	}
}

// run executes statements in the page.
func run(t testing.TB, page context.Context, statements string) {
	t.Helper()
	ask(t, page, chromedp.Evaluate[bool](statements+"; true"))
}

// search replaces the text in the search box.
func search(t testing.TB, page context.Context, text string) {
	t.Helper()
	run(t, page, `document.getElementById("search").select()`)
	must(t, chromedp.Do(page, chromedp.SendKeys(chromedp.CSS("#search"), "\b"+text)))
}

// expectRows waits until the list has exactly these ids.
func expectRows(t *testing.T, page context.Context, ids string) {
	t.Helper()
	expectTrue(t, page, "the list is "+ids, `[...document.querySelectorAll(".id h3 b")].map((b) => b.textContent).join(" ") === `+strconv.Quote(ids))
}

// longCrontab is a browser on the page of a crontab with the jobs shop/job-1 to shop/job-230. Each fails
// until repaired is set, apart from job-5, which never ends.
type longCrontab struct {
	page     context.Context
	link     string
	repaired marker
}

// The steps share the nodes and the browser.
func TestPageOfALongCrontab(t *testing.T) {
	t.Parallel()
	c, d := longCrontab{page: browser(t), repaired: newMarker(t)}, deployOnRedis(t, "")
	program := writeFile(t, "shop", fmt.Sprintf("#!/bin/sh\n[ $1 = export ] && %s\necho 'bank is down'; %s\n", sleepForever, c.repaired.isSet()), 0o755)
	var lines strings.Builder
	for i := 1; i <= 230; i++ {
		task := "pay"
		if i == 5 {
			task = "export"
		}
		fmt.Fprintf(&lines, "# id: job-%d\n0 0 29 2 * %s %s --account=hunter%d\n", i, program, task, i)
	}
	file := writeFile(t, "shop.crontab", lines.String(), 0o644)
	d.startCron("web-1", "--id", "shop", "--file", file, "--drain", "1ms")
	d.await("web-1", "the jobs to be scheduled", func(ids []highlander.IDStatus) bool {
		return len(ids) == 231 && !slices.ContainsFunc(ids, func(id highlander.IDStatus) bool { return len(id.Checkpoint) == 0 })
	})
	d.startCron("web-2", "--id", "shop", "--file", file, "--drain", "1ms")
	c.link = startPage(t, d.url("page"), "--allow-job-control", "--allow-move")

	for _, step := range []struct {
		name string
		test func(*testing.T)
	}{
		{"double click", c.testDoubleClick},
		{"a row stays", c.testRowStays},
		{"notice", c.testNotice},
		{"beyond 200", c.testBeyondTheLimit},
		{"search", c.testSearch},
		{"move", c.testMove},
	} {
		point{}.move(t, c.page)
		must(t, chromedp.Do(c.page, chromedp.Navigate("about:blank"), chromedp.EmulateViewport(1280, 860), chromedp.Navigate(c.link)))
		expectText(t, c.page, "#verdict.good", "^All work")
		run(t, c.page, `window.requests = 0; window.confirm = () => true;
			const plainFetch = fetch;
			window.fetch = (url, options) => { if (options.method === "POST") { requests++; window.form = options.body } return plainFetch(url, options) }`)
		if !t.Run(step.name, step.test) {
			return
		}
	}
}

// press sends a request as another person would.
func (c longCrontab) press(t *testing.T, action string, ids ...string) {
	t.Helper()
	for _, id := range ids {
		answer, err := http.DefaultClient.Do(pressRequest(t, c.link, id, action))
		must(t, err)
		must(t, answer.Body.Close())
		if answer.StatusCode != http.StatusNoContent {
			t.Fatalf("%s %s: %s", action, id, answer.Status)
		}
	}
}

func (c longCrontab) expectRequests(t *testing.T, want int) {
	t.Helper()
	if got := ask(t, c.page, chromedp.Evaluate[int]("requests")); got != want {
		t.Errorf("the page has sent %d requests, want %d", got, want)
	}
}

func (c longCrontab) testDoubleClick(t *testing.T) {
	// Four paused jobs also have a line in the header, which goes when one is resumed.
	c.press(t, "pause", "shop/job-1", "shop/job-2", "shop/job-3", "shop/job-4")
	expectText(t, c.page, "#problems", "^4 ids")
	saveScreenshot(t, c.page, "long-paused")
	run(t, c.page, "const time = Date.now(); Date.now = () => time") // the pointer never rests
	first := pointAt(t, c.page, labelled("resume shop/job-1"))
	second, third := centreOf(t, c.page, labelled("resume shop/job-2")), centreOf(t, c.page, labelled("resume shop/job-3"))

	first.click(t, c.page)
	centreOf(t, c.page, labelled("pause shop/job-1"))
	expectAt(t, c.page, labelled("pause shop/job-1"), first)
	first.clickAgain(t, c.page)
	c.expectRequests(t, 1)

	expectAt(t, c.page, labelled("resume shop/job-2"), second)
	second.click(t, c.page)
	third.click(t, c.page)
	c.expectRequests(t, 3)
	expectText(t, c.page, "#verdict", `\(shop/job-4: paused\)`)

	point{}.move(t, c.page)
	run(t, c.page, `document.querySelector('[aria-label="resume shop/job-4"]').focus()`)
	expectText(t, c.page, "#ids", "^shop/job-4 paused")
	must(t, chromedp.Do(c.page, chromedp.KeyEvent("\r")))
	expectText(t, c.page, "#verdict.good", "^All work")
}

func (c longCrontab) testRowStays(t *testing.T) {
	run(t, c.page, "scrollTo(0, 2600)")
	pointAt(t, c.page, labelled("details of shop/job-120")).click(t, c.page)
	at := pointAt(t, c.page, labelled("run now shop/job-120"))
	at.click(t, c.page)
	expectText(t, c.page, ".open .failure pre", "^bank is down$")
	expectAt(t, c.page, labelled("run now shop/job-120"), at)

	// Without the pointer, the row goes first, and the page scrolls after it.
	point{}.move(t, c.page)
	expectText(t, c.page, "#ids", "^shop/job-120 last run failed")
	if card := centreOf(t, c.page, ".card.open .failure"); card.Y < 0 || card.Y > 860 {
		t.Errorf("the result is at %v", card)
	}
	expectTrue(t, c.page, "the card has the focus", `document.activeElement.matches(".card.open button")`)
	c.press(t, "reset", "shop/job-120")
}

func (c longCrontab) testNotice(t *testing.T) {
	asPhone(t, c.page)
	run(t, c.page, "const plainTimeout = setTimeout; window.setTimeout = (f, ms) => ms < 10_000 && plainTimeout(f, ms)") // the notice does not expire
	click(t, c.page, "details of shop/job-40")
	click(t, c.page, "details of shop/job-60")
	click(t, c.page, "pause shop/job-40")
	expectText(t, c.page, "#notice", "^shop/job-40 is paused.$")
	run(t, c.page, "document.activeElement.blur()")

	// A button is scrolled to where the notice is.
	beneath := labelled("pause shop/job-60")
	var at point
	eventually(t, func() error {
		notice := centreOf(t, c.page, "#notice")
		if at = centreOf(t, c.page, beneath); max(at.Y-notice.Y, notice.Y-at.Y) > 2 {
			run(t, c.page, fmt.Sprintf("scrollBy(0, %f)", at.Y-notice.Y))
			return fmt.Errorf("the button is at %v, and the notice at %v", at, notice)
		}
		return nil
	})
	at.click(t, c.page)
	at.clickAgain(t, c.page)
	expectText(t, c.page, "#notice", "^$")
	c.expectRequests(t, 1)

	at.click(t, c.page)
	expectText(t, c.page, "#notice", "^shop/job-60 is paused.$")
	if notice := centreOf(t, c.page, "#notice"); notice.Y > at.Y-100 {
		t.Errorf("the notice at %v covers the button at %v", notice, at)
	}
	c.press(t, "resume", "shop/job-40", "shop/job-60")
}

func (c longCrontab) testBeyondTheLimit(t *testing.T) {
	expectText(t, c.page, "#more", "^show 31 more$")
	c.press(t, "trigger", "shop/job-220")
	expectText(t, c.page, "#ids", "^shop/job-220 last run failed")
	c.repaired.set()
	c.press(t, "trigger", "shop/job-220")
	expectText(t, c.page, `.row[data-key="id shop/job-220"] .results`, "^✕✓$")

	pointAt(t, c.page, "#more button").click(t, c.page)
	expectTrue(t, c.page, "all ids are shown", `document.querySelectorAll(".id").length === 231`)
}

func (c longCrontab) testSearch(t *testing.T) {
	search(t, c.page, "WEB-1 export")
	expectRows(t, c.page, "shop/job-5")
	search(t, c.page, "hunter")
	expectText(t, c.page, "#more", "^No id matches.*hidden arguments")

	// The row stays in the search although it no longer matches.
	c.press(t, "pause", "shop")
	search(t, c.page, "paused job-230")
	expectRows(t, c.page, "shop/job-230")
	click(t, c.page, "details of shop/job-230")
	saveScreenshot(t, c.page, "long-search")
	click(t, c.page, "resume crontab shop")
	expectText(t, c.page, ".open .actions", "^pauserun now$")
	expectTrue(t, c.page, "the address has no token", `location.search + location.hash === "?search=paused+job-230#shop/job-230"`)
}

func (c longCrontab) testMove(t *testing.T) {
	c.press(t, "trigger", "shop/job-5")
	expectText(t, c.page, `[data-key="id shop/job-5"] .next`, "^running")
	click(t, c.page, "details of shop")
	run(t, c.page, "window.questions = []; window.confirm = (text) => questions.push(text) > 0")
	at := pointAt(t, c.page, labelled("move shop"))
	at.click(t, c.page)
	expectText(t, c.page, "#notice", "^shop was told to move to web-2.$")
	expectText(t, c.page, ".crontab .where", "^web-2.*next web-1")
	at.clickAgain(t, c.page)
	c.expectRequests(t, 1)
	expectTrue(t, c.page, "the request names the host", `form.get("to") === "web-2"`)
	if got, want := ask(t, c.page, chromedp.Evaluate[string]("questions.join()")), "Move shop to web-2? This may interrupt the run of shop/job-5."; got != want {
		t.Errorf("the page has asked %q, want %q", got, want)
	}
}

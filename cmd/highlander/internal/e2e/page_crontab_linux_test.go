//go:build ci || soak

package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/chromedp/chromedp"
)

// startShop runs a crontab of 25 jobs and three workers on some hosts, and returns the crontab's path.
// The job reindex never ends, and payout fails.
func startShop(t *testing.T, d *deployment, hosts ...string) string {
	t.Helper()
	program := writeFile(t, "shop", `#!/bin/sh
case $1 in
search) echo 'waiting for lock on orders'; `+sleepForever+`;;
sellers) echo 'paying 214 sellers'; echo 'bank: 502 Bad Gateway'; exit 1;;
esac`, 0o755)
	lines, err := os.ReadFile("testdata/page.crontab")
	must(t, err)
	file := writeFile(t, "shop.crontab", "PATH="+filepath.Dir(program)+":/usr/bin:/bin\n"+string(lines), 0o644)

	for _, host := range hosts {
		d.startCron(host, "--id", "shop", "--file", file, "--drain", "1ms")
		for _, id := range []string{"mailer", "queue", "webhooks"} {
			start(t, "serve", "--id", id, "--cluster", d.url(host), "--", "sh", "-c", sleepForever)
		}
	}
	return file
}

// fillHistories runs the jobs that succeed, so that a picture has results to show.
func fillHistories(t *testing.T, pageURL, crontab string) {
	t.Helper()
	lines, err := os.ReadFile(crontab)
	must(t, err)
	for range 10 {
		for _, match := range regexp.MustCompile(`# id: (\w+)`).FindAllStringSubmatch(string(lines), -1) {
			if id := match[1]; id != "reindex" && id != "payout" {
				answer, err := http.DefaultClient.Do(pressRequest(t, pageURL, "shop/"+id, "trigger"))
				must(t, err)
				must(t, answer.Body.Close())
			}
		}
	}
}

func TestPageShowsACrontabOnOneScreen(t *testing.T) {
	t.Parallel()
	page := browser(t, chromedp.Env("TZ=Asia/Tokyo"))
	d := deployOnRedis(t, "")
	crontab := startShop(t, d, "web-1", "web-2")
	pageURL := startPage(t, d.url("page"), "--allow-job-control", "--allow-move")
	must(t, chromedp.Do(page, chromedp.EmulateViewport(1280, 900), chromedp.Navigate(pageURL)))
	expectTrue(t, page, "the crontab and 28 ids have a row", `document.querySelectorAll(".row:not(.warn)").length === 29`)
	expectTrue(t, page, "no job names a host", `document.querySelectorAll(".holder").length === 4`)
	expectTrue(t, page, "no button is shown unasked", `!document.querySelector("[data-request]")`)
	bottom := ask(t, page, chromedp.Evaluate[float64](`document.querySelector("#ids").getBoundingClientRect().bottom`))
	t.Logf("the list ends at %.0f pixels", bottom)
	if bottom > 900 {
		t.Error("the list does not fit on the screen")
	}

	click(t, page, "details of shop/reindex")
	expectText(t, page, ".open .actions", "^pauserun now$")
	click(t, page, "run now shop/reindex")
	expectText(t, page, ".open .next", `^running \d+ s$`)
	expectText(t, page, ".open .actions", "^pausestop$")
	click(t, page, "details of shop/reindex")
	click(t, page, "details of mailer")
	click(t, page, "move mailer")
	expectText(t, page, "#news", "mailer moved")
	click(t, page, "details of mailer")
	if *screenshot != "" {
		fillHistories(t, pageURL, crontab)
		run(t, page, `document.getElementById("notice").click(); document.activeElement.blur()`)
		saveScreenshot(t, page, "page")
	}

	// A row that the keyboard has opened keeps the focus while it becomes a card, and a row again.
	const hasFocus = `document.activeElement.matches('.open[data-key$="payout"] button')`
	ask(t, page, chromedp.Evaluate[bool](`document.querySelector('[aria-label="details of shop/payout"]').focus() ?? true`))
	must(t, chromedp.Do(page, chromedp.KeyEvent("\r")))
	expectText(t, page, ".open .ticks", `\(Europe/Berlin\), next tick .*04:00:00 GMT\+[12] \(your time: .*1[12]:00:00 GMT\+9\)`)
	click(t, page, "run now shop/payout")
	expectText(t, page, ".card.open .failure pre", "502 Bad Gateway")
	expectTrue(t, page, "the card has the focus", hasFocus)
	expectTrue(t, page, "every time has a zone", `!/\d\d:\d\d:\d\d(?! (GMT|UTC|[+-]\d))/.test(document.body.innerText)`)

	click(t, page, "details of shop/reindex")
	click(t, page, "stop shop/reindex")
	click(t, page, "details of shop/reindex")
	expectText(t, page, `.card[data-key$="reindex"] .failure pre`, "waiting for lock on orders")
	saveScreenshot(t, page, "failed-jobs")

	click(t, page, "acknowledge shop/reindex")
	click(t, page, "acknowledge shop/payout")
	expectText(t, page, "#verdict.good", "^All work")
	expectText(t, page, ".row.open table", "failedtriggered, acknowledged")
	expectText(t, page, ".row.open .actions", "^pauserun now$")
	expectTrue(t, page, "the row has the focus", hasFocus)

	click(t, page, "details of shop")
	click(t, page, "pause shop")
	expectTrue(t, page, "the jobs of a paused crontab stay rows", `document.querySelectorAll(".row.warn:not(.crontab)").length === 25`)
	saveScreenshot(t, page, "paused-crontab")
	asPhone(t, page)
	expectTrue(t, page, "the page is no wider than a phone", `document.documentElement.scrollWidth <= innerWidth`)

	must(t, os.WriteFile(crontab, []byte("61 * * * * shop\n"), 0o644))
	expectText(t, page, "#verdict.bad", "^A crontab was not reloaded")
	saveScreenshot(t, page, "typo")
}

//go:build linux

package e2e

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"highlander/internal/test/suite"
)

// screenshot is where to write what the page looks like, for docs/page.png. Pictures of other
// states go into the same directory:
//
//	go test -tags ci ./cmd/highlander/internal/e2e -run TestPageShows -screenshot /tmp/page.png
var screenshot = flag.String("screenshot", "", "write a picture of the page to this file")

// browser opens a real browser; the test is skipped where there is none.
func browser(t *testing.T) context.Context {
	t.Helper()
	path, err := exec.LookPath("chromium")
	suite.Need(t, "chromium", err)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.WSURLReadTimeout(suite.Timeout),
		chromedp.WindowSize(1280, 860), chromedp.Flag("force-dark-mode", true))
	if os.Getuid() == 0 {
		options = append(options, chromedp.NoSandbox) // it does not start as root else
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*suite.Timeout) // for the start and all steps of a test
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

func ask[T any](t *testing.T, page context.Context, question chromedp.Action[T]) T {
	t.Helper()
	answer, err := chromedp.Run(page, question)
	must(t, err)
	return answer
}

// poll waits until a JavaScript function returns something true, for as long as the browser is open.
func poll[T any](function string, args ...any) chromedp.Action[T] {
	return chromedp.PollFunction[T](function, chromedp.WithPollingArgs(args...), chromedp.WithPollingTimeout(suite.Timeout))
}

// click presses the button with a label, and confirms if it asks. A click at coordinates could miss
// it, since rows change places.
func click(t *testing.T, page context.Context, label string) {
	t.Helper()
	ask(t, page, poll[bool](`(label) => {
		window.confirm = () => true;
		const button = [...document.querySelectorAll("button:not([aria-disabled=true])")].find((b) => b.ariaLabel === label);
		button?.click();
		return Boolean(button);
	}`, label))
}

// A person opens the page of the demo, kills the node that runs the mailer, and reads what
// has happened.
func TestPageShowsATakeOver(t *testing.T) {
	t.Parallel()
	page := browser(t)
	demo := start(t, "demo", "--ui", "--http", "127.0.0.1:0")
	url := strings.Fields(demo.stdout.next("Open http://"))[1]
	const (
		holder = `[...document.querySelectorAll(".id")].find((id) => id.textContent.startsWith("mailer"))?.querySelector(".holder")?.textContent`
		after  = `(old) => { const now = ` + holder + `; return now && now !== old ? now : "" }`
	)
	must(t, chromedp.Do(page, chromedp.Navigate(url)))
	first := ask(t, page, poll[string]("() => "+holder))
	click(t, page, "kill -9 "+first)
	ask(t, page, poll[string](after, first))
	expectText(t, page, "#verdict.good", "^All work is being done.$")
	expectText(t, page, "#news", "mailer moved from "+first+" to [^:]*: "+first+" is gone")

	expectText(t, page, ".schedule", `^@every 3s \(UTC\): next tick `)
	expectText(t, page, ".results", "✓")
	click(t, page, "pause report")
	expectText(t, page, "#verdict.warn", "report: paused")
	click(t, page, "resume report")
	expectText(t, page, "#verdict.good", "^All work")

	cut := ask(t, page, poll[string]("() => "+holder))
	press := func(button string, screenshotPause time.Duration) {
		if *screenshot != "" { // let the timelines grow
			time.Sleep(screenshotPause)
		}
		click(t, page, button)
	}
	press("cut off "+cut, 8*time.Second)
	expectText(t, page, "#verdict.bad", `^Work is being done twice \(\w+: two holders`)
	if *screenshot != "" {
		saveScreenshot(t, page, "netsplit")
		press("heal "+cut, 5*time.Second)
		expectText(t, page, "#verdict.good", "^All work")
		frozen := ask(t, page, poll[string]("() => "+holder))
		press("freeze "+frozen, 6*time.Second)
		ask(t, page, poll[string](after, frozen))
		press("kill -9 "+frozen, 2*time.Second)
		time.Sleep(6 * time.Second)
		expectText(t, page, "#verdict.good", "^All work")
		must(t, chromedp.Do(page, chromedp.EmulateViewport(1280, 720)))
		must(t, os.WriteFile(*screenshot, ask(t, page, chromedp.CaptureScreenshot()), 0o644))
	}
}

//go:build linux && (ci || soak)

package e2e

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"highlander/internal/test/suite"
)

// screenshot is a directory for pictures of the page. One of them is docs/page.png:
//
//	go test -tags ci ./cmd/highlander/internal/e2e -run TestPageShowsACrontab -screenshot /tmp
var screenshot = flag.String("screenshot", "", "write pictures of the page into this directory")

// browser opens a real browser; the test is skipped where there is none. The files that use it
// have a build constraint, so that the quick check need not compile chromedp.
func browser(t testing.TB, extra ...chromedp.ExecAllocatorOption) context.Context {
	t.Helper()
	path, err := exec.LookPath("chromium")
	suite.Need(t, "chromium", err)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.WSURLReadTimeout(suite.Timeout),
		chromedp.WindowSize(1280, 860), chromedp.Flag("force-dark-mode", true))
	if os.Getuid() == 0 {
		options = append(options, chromedp.NoSandbox) // it does not start as root else
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*suite.Timeout) // for a browser that hangs; each wait has its own time-out
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(options, extra...)...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	return ctx
}

func ask[T any](t testing.TB, page context.Context, question chromedp.Action[T]) T {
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
func click(t testing.TB, page context.Context, label string) {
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

	expectText(t, page, ".schedule", `^@every 3s UTC$`)
	expectText(t, page, ".results", "✓")
	click(t, page, "details of report")
	click(t, page, "pause report")
	expectText(t, page, "#verdict.warn", "report: paused")
	click(t, page, "resume report")
	expectText(t, page, "#verdict.good", "^All work")

	cut := ask(t, page, poll[string]("() => "+holder))
	click(t, page, "cut off "+cut)
	expectText(t, page, "#verdict.bad", `^Work is being done twice \(\w+: two holders`)
	saveScreenshot(t, page, "netsplit")
}

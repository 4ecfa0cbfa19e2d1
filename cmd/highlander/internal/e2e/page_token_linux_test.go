//go:build ci || soak

package e2e

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"highlander/internal/connect/pagetoken"
)

const fixedToken = "0123456789abcdef"

// startWithToken starts highlander with a fixed token for its page.
func startWithToken(t *testing.T, token string, args ...string) *process {
	t.Helper()
	p := prepare(t, args...)
	p.cmd.Env = append(p.cmd.Env, pagetoken.Env+"="+token)
	p.start()
	return p
}

// pressRequest returns what a script sends to press a button of a job, with the token of link if it has one.
func pressRequest(t *testing.T, link, id, action string) *http.Request {
	t.Helper()
	page, token, _ := strings.Cut(link, "#token=")
	request, err := http.NewRequest(http.MethodPost, page+"api/job", strings.NewReader(url.Values{"id": {id}, "action": {action}}.Encode()))
	must(t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set(pagetoken.Header, token)
	return request
}

func TestOutputCommandsAndButtonsNeedThePagesToken(t *testing.T) {
	t.Parallel()
	page, cluster, nodeAddr := browser(t), clusterURLs(t, 1)[0], freeAddrs(t, 1)[0]
	file := writeFile(t, "crontab", "# id: dump\n@reboot echo payroll ${"+pagetoken.Env+":-unset}; exit 7\n", 0o600)
	node := startWithToken(t, fixedToken+"\n", "cron", "--id", "shop", "--file", file, "--cluster", cluster, "--http", nodeAddr, "--log-level", "debug")
	server := start(t, "ui", "--http", "0", "--cluster", cluster, "--allow-job-control")
	link := server.stdout.next("http://")
	address, token, _ := strings.Cut(link, "#token=")
	expectPublic := func(advice string) {
		t.Helper()
		expectText(t, page, "#token:not([hidden])", advice)
		expectText(t, page, ".card.bad", "shop/dump.*last run failed.*exit code 7")
		expectTrue(t, page, "nothing private is shown", `!document.body.textContent.includes("payroll") && !document.querySelector("[data-request]")`)
	}
	expectWhole := func() {
		t.Helper()
		expectText(t, page, ".card.bad pre", "^payroll unset$")
		expectTrue(t, page, "the token is out of sight", `document.getElementById("token").hidden && !location.href.includes("token")`)
	}

	must(t, chromedp.Do(page, chromedp.Navigate(address)))
	expectPublic("Open the link")
	click(t, page, "details of shop/dump")
	expectText(t, page, ".open .details", "^Output and buttons are hidden")
	saveScreenshot(t, page, "public")
	ask(t, page, chromedp.Evaluate[string](`location.href = "`+link+`"`)) // as if pasted, which loads no new page
	expectWhole()
	must(t, chromedp.Do(page, chromedp.Reload()))
	expectWhole()
	click(t, page, "run now shop/dump")
	server.stderr.next("a button was pressed")

	must(t, chromedp.Do(page, chromedp.Navigate("http://"+nodeAddr+"/#token="+token)))
	expectPublic("The token is wrong")
	must(t, chromedp.Do(page, chromedp.SendKeys(chromedp.CSS("#token-value"), fixedToken+"\r")))
	expectWhole()

	for _, path := range []string{"/metrics", "/healthz", "/readyz", "/holder", "/api/state"} {
		answer, err := http.Get("http://" + nodeAddr + path)
		must(t, err)
		body, err := io.ReadAll(answer.Body)
		must(t, err)
		must(t, answer.Body.Close())
		if answer.StatusCode != http.StatusOK || strings.Contains(string(body), "payroll") {
			t.Errorf("without the token, %s answers %s:\n%s", path, answer.Status, body)
		}
	}
	if logs := node.stderr.all() + server.stderr.all(); strings.Contains(logs, token) || strings.Contains(logs, fixedToken) {
		t.Error("a log has a token")
	}
}

func TestShortTokenIsRefusedAndNotShown(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"ui", "--http", "0"}, {"serve", "--id", "a", "--http", "0", "--cluster", patientAlone, "--", "true"}} {
		p := startWithToken(t, "s3cret", args...)
		p.exits(2)
		if p.stderr.count(pagetoken.Env) != 1 || p.stderr.count("s3cret") > 0 {
			t.Errorf("%s says %q", args[0], p.stderr.all())
		}
	}
}

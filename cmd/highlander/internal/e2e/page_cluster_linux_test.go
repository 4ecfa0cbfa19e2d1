//go:build ci || soak

package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"highlander/cmd/highlander/internal/cli/statusview"
)

// startPage starts highlander ui, and returns the link to its page, with the token.
func startPage(t *testing.T, cluster string, flags ...string) string {
	t.Helper()
	return start(t, append([]string{"ui", "--http", "0", "--cluster", cluster}, flags...)...).stdout.next("http://")
}

func TestPageControlsAJob(t *testing.T) {
	t.Parallel()
	page := browser(t)
	d, finish, nodeAddr := deployEmbedded(t), newMarker(t), freeAddrs(t, 1)[0]
	node := d.startCron("web-1", "--id", "backup", "--schedule", "0 0 29 2 *", "--http", nodeAddr, "--",
		"sh", "-c", "echo dumping; "+finish.await()+"; echo 'disk <b>full</b>' >&2; exit 37")
	d.awaitJobs("web-1", 1, "the job to be scheduled", anyJob)
	cluster := "gossip://?label=" + label(t) + "&join=" + d.addrs["web-1"]
	controls, moves := startPage(t, cluster, "--allow-job-control"), startPage(t, cluster, "--allow-move")

	for name, test := range map[string]struct{ page, host, origin string }{
		"--allow-move":       {page: moves},
		"the port of a node": {page: "http://" + nodeAddr + "/"},
		"no token":           {page: strings.Split(controls, "#")[0]},
		"another token":      {page: controls + "x"},
		"another origin":     {page: controls, origin: "https://other.example"},
		"another host name":  {page: controls, host: "other.example"},
	} {
		request := pressRequest(t, test.page, "backup", "pause")
		request.Header.Set("Origin", test.origin)
		request.Host = test.host
		answer, err := http.DefaultClient.Do(request)
		must(t, err)
		body, _ := io.ReadAll(answer.Body) // only for the message
		must(t, answer.Body.Close())
		if answer.StatusCode < http.StatusBadRequest || d.awaitJobs("web-1", 1, "the job", anyJob)[0].Paused {
			t.Fatalf("%s has paused the job: %s: %s", name, answer.Status, body)
		}
	}
	must(t, chromedp.Do(page, chromedp.Navigate(moves)))
	click(t, page, "details of backup")
	expectTrue(t, page, "the job has no buttons", `document.querySelector(".open .actions:empty") !== null`)
	expectText(t, page, "#cluster", "^embedded cluster "+label(t)+" at "+d.addrs["web-1"]+"$")

	must(t, chromedp.Do(page, chromedp.Navigate(controls)))
	click(t, page, "details of backup")
	ask(t, page, poll[bool](`() => Boolean(window.staleButton = document.querySelector('[aria-label="run now backup"]')?.cloneNode())`))
	click(t, page, "run now backup")
	node.stdout.next("dumping")
	expectText(t, page, "#notice", "was triggered")
	// A page that has not yet seen the run still has the button.
	ask(t, page, chromedp.Evaluate[bool](`document.body.appendChild(staleButton).click() ?? staleButton.remove() ?? true`))
	expectText(t, page, "#notice.bad", "the last run is still going")
	saveScreenshot(t, page, "refusal")
	click(t, page, "stop backup")
	expectText(t, page, ".result.interrupted", "✕")

	finish.set()
	click(t, page, "run now backup")
	expectText(t, page, ".id.bad .failure b", "37")
	expectText(t, page, ".id.bad .failure pre", "disk <b>full</b>")
	expectText(t, page, "#verdict.bad", "backup: last run failed")
	saveScreenshot(t, page, "job")
}

func TestPageNamesTheServerAsTheCauseOfAnOutage(t *testing.T) {
	t.Parallel()
	page := browser(t)
	d := deployOnRedis(t, "")
	node := start(t, "run", "--id", "mailer", "--cluster", d.url("web-1"), "--", "sh", "-c", "echo started; "+sleepForever)
	node.stdout.next("started")
	must(t, chromedp.Do(page, chromedp.Navigate(startPage(t, d.url("page")))))
	expectText(t, page, ".holder", "^web-1$")
	expectText(t, page, "#cluster", `^redis://[\d.]+:\d+$`)

	must(t, d.server.Crash())
	node.stderr.next("command ended")
	stopped := time.Now()
	expectText(t, page, "#verdict.bad", "^The cluster does not answer.$")
	expectText(t, page, "#cause", "^redis://")
	time.Sleep(time.Until(stopped.Add(2 * time.Second))) // the page shows no gap below a second
	must(t, d.server.Start())
	node.stdout.next("started")
	down := time.Since(stopped)

	expectText(t, page, "#news", `^[^:]*\d\d:\d\d:\d\d GMT[-+\d:]*mailer returned to web-1[^:]*: web-1 could not reach the server$`)
	click(t, page, "details of mailer")
	expectText(t, page, ".last-gap", "web-1 could not reach the server$")
	saveScreenshot(t, page, "server-outage")
	shown := time.Duration(ask(t, page, chromedp.Evaluate[int](`parseInt(document.querySelector(".last-gap").textContent.match(/\d+/))`))) * time.Second
	t.Logf("the work was down for %v, and the page says %v", down, shown)
	if (shown - down).Abs() > 5*time.Second { // a busy machine delays the test's readings
		t.Error("the gap does not have its true length")
	}
}

func TestPageForgetsARetiredID(t *testing.T) {
	t.Parallel()
	page := browser(t)
	d := deployOnRedis(t, "")
	node := start(t, "serve", "--id", "old", "--cluster", d.url("web-1"), "--", "sh", "-c", "echo started; "+sleepForever)
	node.stdout.next("started")
	node.signal(syscall.SIGTERM)

	must(t, chromedp.Do(page, chromedp.Navigate(startPage(t, d.url("page"), "--allow-job-control"))))
	click(t, page, "forget old")
	expectText(t, page, "#notice", "^old is forgotten.$")
	expectText(t, page, "#more", "^No id is known.$")
}

// All nodes are gone, so nobody expires the dead holder, and each command that looks is a new
// process that has seen nothing.
func TestOutageThatNobodyWatched(t *testing.T) {
	t.Parallel()
	url := startRedisURL(t)
	onCall := operator{t, url}
	onCall.expect("status", 0, "^Nothing runs")

	startReplica(t, url, longTTL, "r1", "report", "true").exits(0)
	first := startReplica(t, url, longTTL, "m0", "mailer", sleepForever)
	nextToken(t, first)
	onCall.expect("status", 0, "^mailer: no standby", `^m0#\S+ .* 1$`)
	second := startReplica(t, url, steadyTTL, "m1", "mailer", sleepForever)
	second.stderr.next("another node holds the id")
	onCall.expect("status --check mailer", 0, "^mailer: held by m0#")
	onCall.do("forget mailer", 1, "held by m0#")
	first.signal(syscall.SIGTERM)
	lastToken := nextToken(t, second)

	cutPower(t, second)
	onCall.await("mailer: no holder")

	const outage = "^mailer: no holder since " + timePattern + ", last on m1, which died, froze or was cut off$"
	onCall.expect("status", 0, outage, `^NODES \(0\)`, `^report .* finished`,
		timePattern+` +mailer moved from m0 to m1: m0 was stopped$`)
	onCall.expect("status --check mailer", 1, outage)
	onCall.expect("status --check maler", 1, "does not know")
	var v statusview.View
	must(t, json.Unmarshal([]byte(onCall.expect("status --json", 0, `"holders":\[\]`, `"members":\[\]`)), &v))
	if len(v.IDs) != 2 || v.IDs[0].State != "vacant" || len(v.IDs[0].History) != 2 || v.IDs[0].History[0].Reason != "died" {
		t.Errorf("the JSON has the ids %+v", v.IDs)
	}

	t.Run("page", func(t *testing.T) {
		page := browser(t)
		must(t, chromedp.Do(page, chromedp.Navigate(start(t, "ui", "--http", "0", "--cluster", url).stdout.next("http://"))))
		expectText(t, page, "#verdict.bad", `^Work is not being done \(mailer: no holder\)`)
		expectText(t, page, ".id.bad .problem", `^Since .*\d\d:\d\d:\d\d GMT\S* \(.*\), last on m1, which died, froze or was cut off$`)
		expectText(t, page, "#news", "mailer moved from m0 to m1: m0 was stopped")
		expectText(t, page, ".id.bad .trouble .note", "highlander forget")
		saveScreenshot(t, page, "outage")
	})

	onCall.do("forget mailer", 0, "^mailer is forgotten$")
	if output := onCall.expect("status", 0); strings.Contains(output, "mailer") {
		t.Errorf("status shows a forgotten id:\n%s", output)
	}
	if token := nextToken(t, startReplica(t, url, longTTL, "m2", "mailer", sleepForever)); token <= lastToken {
		t.Errorf("token %d follows %d", token, lastToken)
	}
	onCall.expect("status --check mailer --json", 0, `"token_string":"\d+"`)
}

//go:build unix

package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// postOfTheManual returns the manual's command for a message, up to its URL.
func postOfTheManual(t *testing.T) string {
	_, err := exec.LookPath("curl")
	suite.Need(t, "curl", err)
	example := manual.Block(t, "operate/alerts.md", "highlander cron")
	return regexp.MustCompile(`--notify '(curl .*) https://\S+'`).FindStringSubmatch(example)[1] + " --noproxy '*' "
}

func TestNotifyOutlastsABadGatewayAndADeploy(t *testing.T) {
	suite.NeedCI(t)
	post := postOfTheManual(t)
	onEachDeployment(t, func(t *testing.T, d *deployment) {
		var calls atomic.Int32
		messages := newOutput(t, "the webhook")
		webhook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) == 1 {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			body, _ := io.ReadAll(r.Body)
			messages.add(string(body), false)
		}))
		defer webhook.Close()

		job := func(script string) []string {
			return []string{"--id", "sync", "--schedule", "@every 1s", "--notify", post + webhook.URL, "--", "sh", "-c", script}
		}
		a := d.startCron("a", job("echo no database; exit 3")...)
		messages.has("sync: last run failed", "exited with code 3\nno database")
		a.stderr.has("--notify has failed", "502")

		d.startCron("b", job("true")...).stderr.has("scheduler started")
		a.signal(syscall.SIGTERM)
		a.exits(0)
		messages.has("sync: recovered")
		if n := calls.Load(); n != 3 {
			t.Errorf("the webhook was called %d times:\n%s", n, messages.all())
		}
	})
}

// Like an incoming webhook of Slack, the webhook refuses anything but JSON with a text.
func TestTestMessageOfTheManualArrivesAsJSON(t *testing.T) {
	_, err := exec.LookPath("curl")
	suite.Need(t, "curl", err)
	t.Parallel()
	messages := newOutput(t, "the webhook")
	webhook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var payload struct{ Text string }
		if r.Header.Get("Content-Type") != "application/json" || json.NewDecoder(r.Body).Decode(&payload) != nil {
			http.Error(w, "invalid_payload", http.StatusBadRequest)
			return
		}
		messages.add(payload.Text, false)
	}))
	defer webhook.Close()

	script := regexp.MustCompile(`https://\S+`).ReplaceAllString(manual.Block(t, "operate/alerts.md", "#!/bin/sh\ntext="), "--noproxy '*' "+webhook.URL)
	example := strings.NewReplacer(
		"highlander serve", `"$0" serve`, "gossip://", `"$1"`, "/etc/highlander/notify", `"$2"`, "echo A test", `echo "A <test> &"`,
	).Replace(manual.Block(t, "operate/alerts.md", "highlander serve --cluster gossip://"))
	startInShell(t, example, deployEmbedded(t).url("a"), script).exits(1)
	messages.has("test: failed", "exited with code 1\nA &lt;test&gt; &amp;\nwith \"quotes\"")
}

// Each process lives for one run, as under another scheduler.
func TestNotifyRemembersAcrossProcesses(t *testing.T) {
	t.Parallel()
	d, messages := deployOnRedis(t, ""), newInbox(t)
	run := func(script string, code int) {
		startNode(t, d.url("a"), script, append(messages.notifyFlag("a"), "--restart", "no")...).exits(code)
	}

	run("exit 5", 5)
	run("exit 5", 5)
	run("true", 0)
	run("true", 0)
	messages.expect("problem|hello|failed|", "recovered|hello|failed|")
}

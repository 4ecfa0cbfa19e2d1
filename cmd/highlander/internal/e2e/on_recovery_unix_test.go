//go:build unix

package e2e

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// inbox is a file that gets a line for each message.
type inbox struct {
	t    *testing.T
	path string
}

func newInbox(t *testing.T) inbox { return inbox{t, writeFile(t, "inbox", "", 0o600)} }

// flags returns the two flags for the replica on a host.
func (i inbox) flags(host string) []string {
	return []string{"--on-failure", i.write("failure", host), "--on-recovery", i.write("recovery", host)}
}

func (i inbox) notifyFlag(host string) []string {
	return []string{"--notify", i.write("$HIGHLANDER_STATE", host)}
}

func (i inbox) write(event, host string) string {
	return `echo "` + event + `|$HIGHLANDER_ID|$HIGHLANDER_PROBLEM|` + host + `|$(echo "$HIGHLANDER_MESSAGE" | tr '\n' ' ')" >>` + i.path
}

func (i inbox) lines() []string {
	text, err := os.ReadFile(i.path)
	must(i.t, err)
	return slices.Collect(strings.Lines(string(text)))
}

func (i inbox) await(n int) {
	i.t.Helper()
	pollUntil(i.t, "a message", func() bool { return len(i.lines()) >= n })
}

// expect checks the beginning of each line.
func (i inbox) expect(want ...string) {
	i.t.Helper()
	got := i.lines()
	if i.t.Log(got); !slices.EqualFunc(got, want, strings.HasPrefix) {
		i.t.Errorf("the messages are %q, want %q", got, want)
	}
}

// Each process lives for one run, as under another scheduler.
func TestOnRecoveryFollowsTheFailureOfAnEarlierProcess(t *testing.T) {
	t.Parallel()
	d, messages := deployOnRedis(t, ""), newInbox(t)
	run := func(script string, code int) {
		startNode(t, d.url("a"), script, append(messages.flags("a"), "--restart", "no")...).exits(code)
	}

	run("true", 0)
	run("exit 5", 5)
	pollUntil(t, "the recovery", func() bool { run("true", 0); return len(messages.lines()) > 1 })
	run("true", 0)
	messages.expect("failure|hello|failed|", "recovery|hello|failed|a|hello: recovered (failed since ")

	if report, err := d.inspect("a"); err != nil || len(report.IDs) != 1 {
		t.Errorf("the cluster lists %+v, %v", report.IDs, err)
	}
}

// The line is that of the manual.
func TestOutsideMonitorIsPingedWhileTheWorkIsBeingDone(t *testing.T) {
	_, err := exec.LookPath("curl")
	suite.Need(t, "curl", err)
	t.Parallel()
	example := manual.Block(t, "operate/alerts.md", "HIGHLANDER_CLUSTER=")
	line := regexp.MustCompile(`\* \* \* \* \* highlander (status --strict .*)`).FindStringSubmatch(example)[1]
	line = regexp.MustCompile(`https://\S+`).ReplaceAllLiteralString(line, `--noproxy '*' "$2"`)

	var pings atomic.Int32
	monitor := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { pings.Add(1) }))
	defer monitor.Close()
	d := deployOnRedis(t, "")
	tick := func() { // it must never fail, or it would keep failing in a crontab that status reports on
		t.Helper()
		startInShell(t, `HIGHLANDER_CLUSTER=$1 "$0" `+line, d.url("a"), monitor.URL).exits(0)
	}

	node := startNode(t, d.url("a"), forever)
	d.awaitProblem("a", "hello", problems.NoStandby)
	tick()
	node.signal(syscall.SIGTERM)
	node.await(node.ended, "the node to end")
	tick()
	if n := pings.Load(); n != 1 {
		t.Errorf("the monitor got %d pings, want 1", n)
	}
}

// trio is three replicas of one program.
type trio struct {
	*deployment
	inbox    inbox
	pager    inbox  // of --notify
	params   string // for the URL
	replicas map[string]*process
}

// start starts highlander on a host. The first of args is the subcommand.
func (r *trio) start(host string, args ...string) {
	r.replicas[host] = start(r.t, slices.Concat(args[:1], []string{"--cluster", r.url(host) + r.params}, r.inbox.flags(host), r.pager.notifyFlag(host), args[1:])...)
	if log := r.replicas[host].stderr; r.server == nil { // the cluster forgets all if the old nodes leave first
		pollUntil(r.t, "the node to join", func() bool { return log.count("joined the cluster")+log.count("found no other") > 0 })
	}
}

func (r *trio) stop(host string) {
	if p := r.replicas[host]; p != nil {
		p.signal(syscall.SIGTERM)
		p.await(p.ended, "the node to end")
	}
}

// deploy starts the replicas, or replaces them one by one.
func (r *trio) deploy(args ...string) {
	for _, host := range []string{"a", "b", "c"} {
		r.stop(host)
		r.start(host, args...)
	}
}

// mendOnceReported waits for a message, mends its cause, and expects no other message but the recovery.
// If the message names its sender, the recovery may still come from another host: the next holder.
func (r *trio) mendOnceReported(message string, mend func()) {
	r.mendOnceReportedAs(message, message, mend)
}

// mendOnceReportedAs is mendOnceReported if --notify gets another message than --on-failure.
func (r *trio) mendOnceReportedAs(message, notified string, mend func()) {
	const repeatWithin = 40 * time.Second
	r.inbox.await(1)
	time.Sleep(repeatWithin)
	mend()
	r.inbox.await(2)
	time.Sleep(repeatWithin)

	idAndProblem := func(m string) string { return strings.Join(strings.SplitAfter(m, "|")[:2], "") }
	r.inbox.expect("failure|"+message, "recovery|"+idAndProblem(message))
	r.pager.expect("problem|"+notified, "recovered|"+idAndProblem(notified))
}

// These wait in real time. The stories have the same incidents in virtual time.
func TestEachStandstillSendsOneMessageAndOneRecovery(t *testing.T) {
	suite.NeedSoak(t)
	incidents := map[string]func(*testing.T, *trio){
		"outage": func(t *testing.T, r *trio) {
			worker := []string{"serve", "--id", "mailer", "--", "sleep", "1000"}
			if r.server == nil {
				r.params = "&quorum=2"
			}
			r.deploy(worker...)
			r.awaitProblem("a", "mailer", "")
			holder := problems.Host(r.awaitID("a", "the id", func(highlander.IDStatus) bool { return true }).Holder.Node)
			time.Sleep(10 * time.Second) // the watch follows the holder

			if r.server != nil {
				must(t, r.server.Freeze())
				r.mendOnceReported("mailer|cluster does not answer|"+holder+"|", func() { must(t, r.server.Thaw()) })
				return
			}
			others := slices.DeleteFunc([]string{"a", "b", "c"}, func(host string) bool { return host == holder })
			for _, host := range others {
				r.replicas[host].signal(syscall.SIGKILL)
			}
			r.mendOnceReportedAs("mailer|no holder|"+holder+"|", "mailer|cluster does not answer|"+holder+"|", func() { r.start(others[0], worker...) })
		},
		"hung job": func(t *testing.T, r *trio) {
			released := newMarker(t)
			r.deploy("cron", "--id", "sync", "--schedule", "@every 2s", "--", "sh", "-c", released.await())
			r.mendOnceReported("sync|run hangs|", released.set)
		},
		"bad crontab": func(t *testing.T, r *trio) {
			const text = "@yearly true\n@yearly false\n"
			crontab := writeFile(t, "crontab", text, 0o600)
			r.deploy("cron", "--id", "shop", "--file", crontab)
			pollUntil(t, "three members", func() bool { report, _ := r.inspect("a"); return len(report.Members) == 3 })
			must(t, os.WriteFile(crontab, []byte("61 * * * * true\n"), 0o600))
			r.mendOnceReported("shop|stuck|", func() { r.deploy("cron", "--id", "shop", "--file", writeFile(t, "crontab", text, 0o600)) })
		},
		"no eligible replica": func(t *testing.T, r *trio) {
			r.deploy("run", "--id", "mailer", "--only-if", "test -e "+filepath.Join(t.TempDir(), "mount"), "--", "sleep", "1000")
			r.mendOnceReported("mailer|no holder|", func() { r.deploy("run", "--id", "mailer", "--", "sleep", "1000") })
		},
		"no healthy program": func(t *testing.T, r *trio) {
			healthy := newMarker(t)
			r.deploy("elect", "--id", "web", "--http", "0", "--health-cmd", healthy.isSet())
			r.mendOnceReported("web|no holder|", healthy.set)
		},
		"crash loop": func(_ *testing.T, r *trio) {
			r.deploy("serve", "--id", "mailer", "--", "false")
			r.mendOnceReported("mailer|crash loop|", func() { r.deploy("serve", "--id", "mailer", "--", "sleep", "1000") })
		},
	}

	tests := map[string]func(*testing.T){}
	for name, incident := range incidents {
		play := func(t *testing.T, d *deployment) {
			incident(t, &trio{deployment: d, inbox: newInbox(t), pager: newInbox(t), replicas: map[string]*process{}})
		}
		tests[name+", embedded"] = func(t *testing.T) { play(t, deployEmbedded(t)) }
		tests[name+", redis"] = func(t *testing.T) { play(t, deployOnRedis(t, "")) }
	}
	runTogether(t, tests)
}

//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/node"
	"highlander/cron"
	"highlander/internal/test/suite"
)

func TestCronNext(t *testing.T) {
	got := command(t, "cron", "next", "30 2 * * *", "--zone", "Europe/Berlin", "--after", "2027-03-27T00:00:00Z", "-n", "3")
	if want := "2027-03-27T02:30:00+01:00\n2027-03-28T03:00:00+02:00\n2027-03-29T02:30:00+02:00\n"; got != want {
		t.Errorf("it prints\n%s", got)
	}
	file := writeFile(t, "crontab", "CRON_TZ=Asia/Tokyo\n# id: report\n@daily true\n", 0o600)
	if got := command(t, "cron", "next", "--file", file, "--after", "2027-03-27T00:00:00Z", "-n", "1"); got != "2027-03-28T00:00:00+09:00 report\n" {
		t.Errorf("of a crontab it prints %q", got)
	}
}

func TestCronRefusesBadInputInOneLine(t *testing.T) {
	crontab := func(text string) string { return writeFile(t, "crontab", text, 0o600) }
	job := func(args ...string) []string {
		return append(append([]string{"--id", "a", "--schedule", "@daily"}, args...), "--", "true")
	}
	for want, args := range map[string][]string{
		`--schedule "0 24 * * *": hour "24"`: job("--schedule", "0 24 * * *"),
		"are the quotes":                     {"--id", "a", "--schedule", "30", "2", "x"},
		`--zone: unknown time zone "CEST"`:   job("--zone", "CEST"),
		"--drain -1s":                        job("--drain", "-1s"),
		"without --retries":                  job("--retry-delay", "1s"),
		"--id is missing":                    {"--schedule", "@daily", "--", "true"},
		"the command is missing":             {"--id", "a", "--schedule", "@daily"},
		"the command cannot be run":          {"--id", "a", "--schedule", "@daily", "--", "./absent"},
		`unknown command "ls"`:               {"ls"},
		"one or the other":                   job("--file", "x"),
		"no such file":                       {"--file", "absent"},
		"--system has no effect":             job("--system"),
		"at most 64 are allowed":             {"--id", strings.Repeat("x", 65), "--file", "x"},
		"/ is not allowed":                   {"--id", "shop/eu", "--file", "x"},
		"--spread: the jobs of a crontab":    {"--id", "shop", "--file", "x", "--spread"},
		"with the name of the crontab":       {"--id", "shop", "--file", crontab("# id: " + strings.Repeat("x", 253) + "\n@daily true\n")},
		`crontab: line 2: minute "61"`:       {"--file", crontab("@every 1s true\n61 * * * * true\n")},
		"line 2: its SHELL cannot be run":    {"--file", crontab("SHELL=/absent\n@daily true\n")},
		"--after":                            {"next", "@daily", "--after", "tomorrow"},
		"in quotes":                          {"next", "30", "2"},
	} {
		var log bytes.Buffer
		code := execute(append([]string{"cron"}, args...), io.Discard, &log)
		if said := log.String(); code != cli.ExitUsage || !strings.Contains(said, want) || strings.Count(said, "\n") != 1 {
			t.Errorf("%q exits with %d and says %q, want %q", args, code, said, want)
		}
	}
}

func TestCrontabRunsWithItsVariablesInputAndLog(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	must(t, os.WriteFile(filepath.Join(home, "here"), []byte("at home"), 0o600))
	file := writeFile(t, "crontab", `MAILTO=ops
HOME=`+home+`
GREETING = "hello world"
CRON_TZ=Asia/Tokyo
# id: variables
@every 1s echo "$GREETING, 100\% $HIGHLANDER_ID $HIGHLANDER_TICK"; cat here >&2
# id: input
@every 1s tr a-z A-Z%one%two
# id: broken
@every 1s exit 3
`, 0o600)
	p := start(t, "cron", "--file", file, "--cluster", clusterURLs(t, 1)[0], "--http", "127.0.0.1:0")
	_, url, _ := strings.Cut(p.stderr.next("serving the page"), "url=")
	p.stderr.has("check the crontab", "line 1: MAILTO")
	p.stderr.has("job scheduled", "id=variables", "zone=Asia/Tokyo")
	p.stderr.has("job output", "id=variables", "hello world, 100% variables 20", "+09:00")
	p.stderr.has("job output", "id=variables", `line="at home"`)
	p.stderr.has("job output", "id=input", "line=TWO")
	p.stderr.has("run did not succeed", "id=broken", "exited with code 3")

	for path, want := range map[string]string{"metrics": `highlander_cron_paused{id="input"} 0`, "holder": "broken is running here"} {
		expectPage(t, url+path, want)
	}
	p.signal(syscall.SIGTERM)
	p.exits(0)
}

// expectPage requires that a URL answers with 200 and some text.
func expectPage(t *testing.T, url, want string) {
	t.Helper()
	response, err := http.Get(url)
	must(t, err)
	body, err := io.ReadAll(response.Body)
	_ = response.Body.Close()
	if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(body), want) {
		t.Errorf("%s: %s, error %v, want %q in:\n%s", url, response.Status, err, want, body)
	}
}

// startRareJob starts a node whose job runs only when it is triggered, until its input has a line.
func startRareJob(t *testing.T, url string, flags ...string) (*process, io.Writer) {
	t.Helper()
	args := append([]string{"cron", "--id", "report", "--schedule", "0 0 29 2 */7", "--cluster", url}, flags...)
	p := prepare(t, roleHighlander, append(args, "--", "sh", "-c", `echo "runs with token $HIGHLANDER_TOKEN"; read line`)...)
	input, err := p.cmd.StdinPipe()
	must(t, err)
	p.start()
	p.stderr.next("waiting for the lease")
	return p, input
}

// awaitJob waits until the job has saved its first state.
func awaitJob(t *testing.T, url string) {
	t.Helper()
	var said bytes.Buffer
	for limit := time.Now().Add(suite.Timeout); time.Now().Before(limit); time.Sleep(50 * time.Millisecond) {
		var list struct{ Jobs []cron.Status }
		said.Reset()
		if execute([]string{"cron", "list", "report", "--json", "--cluster", url}, &said, &said) == 0 {
			if must(t, json.Unmarshal(said.Bytes(), &list)); list.Jobs[0].Next.Day() != 29 {
				t.Errorf("it lists %s", said.String())
			}
			return
		}
	}
	t.Fatalf("gave up waiting for the job: %s", said.String())
}

func TestCronJobThroughADeployAKillAndRequests(t *testing.T) {
	suite.Quick(t)
	onSharedServers(t, func(t *testing.T, s *testServer) {
		url := s.with("ttl=30s")
		ask := func(verb string, code int, want string) {
			t.Helper()
			var said bytes.Buffer
			if got := execute([]string{"cron", verb, "report", "--cluster", url}, &said, &said); got != code || !strings.Contains(said.String(), want) {
				t.Fatalf("%s exits with %d and says %q, want %q", verb, got, said.String(), want)
			}
		}
		ask("trigger", cli.ExitFailure, `no job "report"`)
		first, input := startRareJob(t, url, "--drain", "5m")
		awaitJob(t, url)
		second, _ := startRareJob(t, url)

		ask("pause", 0, "report is paused")
		ask("trigger", 0, "report was triggered")
		first.stdout.next("runs with token")
		first.signal(syscall.SIGTERM)
		first.stderr.next("stopping at a signal")
		ask("trigger", cli.ExitFailure, "still going")
		_, err := io.WriteString(input, "go on\n")
		must(t, err)
		first.exits(0)

		ask("trigger", 0, "report was triggered")
		second.stdout.next("runs with token")
		third, _ := startRareJob(t, url, "--drain", "5m")
		second.signal(os.Kill)
		second.exits(-1) // the command and all guards are gone
		third.stderr.next("run did not succeed", "outcome=interrupted")
		ask("list", 0, "paused")
		ask("resume", 0, "report is resumed")
		ask("reset", cli.ExitFailure, "not in the future")

		ask("trigger", 0, "report was triggered")
		third.stdout.next("runs with token")
		third.signal(syscall.SIGTERM)
		third.stderr.next("stopping at a signal")
		time.Sleep(node.SignalWithin) // or it would count as the same signal
		third.signal(syscall.SIGTERM)
		third.exits(0)
		ask("list", 0, "report: 1 succeeded, 0 failed, 0 timed out, 2 interrupted, 0 missed, 1 skipped")
	})
}

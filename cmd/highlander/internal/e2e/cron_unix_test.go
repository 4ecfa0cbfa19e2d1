//go:build unix

package e2e

import (
	"encoding/json"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/node"
	"highlander/cron"
)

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
	p := start(t, "cron", "--file", file, "--cluster", patientAlone, "--http", "127.0.0.1:0")
	_, url, _ := strings.Cut(p.stderr.next("serving the page"), "url=")
	p.stderr.has("check the crontab", "line 1: MAILTO")
	p.stderr.has("job scheduled", "id=variables", "zone=Asia/Tokyo")
	p.stderr.has("job output", "id=variables", "hello world, 100% variables 20", "+09:00")
	p.stderr.has("job output", "id=variables", `line="at home"`)
	p.stderr.has("job output", "id=input", "line=TWO")
	p.stderr.has("run did not succeed", "id=broken", "exited with code 3")

	for path, want := range map[string]string{"metrics": `highlander_cron_paused{id="input"} 0`, "holder": "broken is running here"} {
		awaitPage(t, url+path, want)
	}
	p.signal(syscall.SIGTERM)
	p.exits(0)
}

// startRareJob starts a node whose job runs only when it is triggered, until its input has a line.
func startRareJob(t *testing.T, url string, flags ...string) (*process, io.Writer) {
	t.Helper()
	args := append([]string{"cron", "--id", "report", "--schedule", "0 0 29 2 */7", "--cluster", url}, flags...)
	p := prepare(t, append(args, "--", "sh", "-c", `echo "runs with token $HIGHLANDER_TOKEN"; read line`)...)
	input, err := p.cmd.StdinPipe()
	must(t, err)
	p.start()
	p.stderr.next("waiting for the lease")
	return p, input
}

// awaitJob waits until the job has saved its first state.
func awaitJob(t *testing.T, url string) {
	t.Helper()
	said := awaitOutput(t, []string{"cron", "list", "report", "--json", "--cluster", url}, 0)
	var list struct{ Jobs []cron.Status }
	must(t, json.Unmarshal([]byte(said), &list))
	if list.Jobs[0].Next.Day() != 29 {
		t.Errorf("it lists %s", said)
	}
}

func TestCronJobThroughADeployAKillAndRequests(t *testing.T) {
	onSharedServers(t, func(t *testing.T, s *testServer) {
		url := s.with("ttl=30s")
		ask := func(verb string, code int, want string) {
			t.Helper()
			got, stdout, stderr := execute(t, "cron", verb, "report", "--cluster", url)
			if said := stdout + stderr; got != code || !strings.Contains(said, want) {
				t.Fatalf("%s exits with %d and says %q, want %q", verb, got, said, want)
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
		ask("reset", 0, "report was reset")
		ask("reset", cli.ExitFailure, "no failure to acknowledge")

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

// Only root can run a job as another user; others run it as themselves.
func TestSystemCrontabRunsAsItsUser(t *testing.T) {
	t.Parallel()
	account, err := user.Current()
	must(t, err)
	secret := "s3cret"
	if os.Geteuid() == 0 {
		account, err = user.Lookup("daemon")
		must(t, err)
		secret = ""
	}
	dir, err := filepath.EvalSymlinks(account.HomeDir)
	if err != nil {
		dir = "/"
	}

	me, err := user.Current()
	must(t, err)
	lateHome := filepath.Join(t.TempDir(), "late")

	file := writeFile(t, "crontab", "LOGNAME=other\n@every 1s "+account.Username+` echo "$(id -u):$(id -g):$USER:$LOGNAME:$HOME:$(pwd -P):$PGPASSWORD."
HOME=`+lateHome+"\n@every 1s "+me.Username+` echo "started in /$(pwd -P | sed 's,.*/,,')."`, 0o600)
	p := prepare(t, "cron", "--id", "shop", "--file", file, "--system", "--cluster", patientAlone)
	p.cmd.Env = append(p.cmd.Env, "PGPASSWORD=s3cret")
	p.start()
	p.stderr.has("job output", strings.Join([]string{account.Uid, account.Gid, account.Username, account.Username, account.HomeDir, dir, secret}, ":")+".")

	p.stderr.has("job output", "started in /.")
	must(t, os.Mkdir(lateHome, 0o700))
	p.stderr.has("job output", "started in /late.")
	p.signal(syscall.SIGTERM)
	p.exits(0)
}

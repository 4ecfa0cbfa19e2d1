//go:build unix

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestArgumentsAndTheOutputOfAPrivateCheckStayOutOfStatusAndEvents(t *testing.T) {
	t.Parallel()
	url, events := clusterURLs(t, 1)[0], filepath.Join(t.TempDir(), "events")
	p := start(t, "serve", "--id", "worker", "--cluster", url, "--private-output", "--events", events,
		"--health-cmd", "echo no row for alice; exit 7", "--health-interval", "100ms", "--", "sh", "-c", "sleep 600", "--token", "s3cret")
	p.stderr.next("check output", "no row for alice")
	status := awaitOutput(t, []string{"status", "--json", "--cluster", url}, 0, "the check exited with code 7")

	written, err := os.ReadFile(events)
	must(t, err)
	if shown := status + string(written); strings.Contains(shown, "alice") || strings.Contains(shown+p.stderr.all(), "s3cret") {
		t.Errorf("the status and the events are:\n%s", shown)
	}
}

func TestOutputOfAPrivateCrontabsCheckStaysOutOfStatus(t *testing.T) {
	t.Parallel()
	url := clusterURLs(t, 1)[0]
	p := start(t, "cron", "--id", "job", "--cluster", url, "--private-output", "--only-if", "echo no row for alice; exit 7", "--schedule", "@every 1h", "--", "true")
	p.stderr.next("check output", "no row for alice")
	if status := awaitOutput(t, []string{"status", "--cluster", url}, 0, "the check exited with code 7"); strings.Contains(status, "alice") {
		t.Errorf("the status is:\n%s", status)
	}
}

func TestLineThatBashQuotesIsHiddenEverywhere(t *testing.T) {
	t.Parallel()
	bash, err := exec.LookPath("bash")
	suite.Need(t, "bash", err)
	url := clusterURLs(t, 1)[0]
	file := writeFile(t, "crontab", "SHELL="+bash+"\n@reboot sh -c 'kill -KILL $$' -ps3cret >/dev/null && true\n", 0o600)
	p := start(t, "cron", "--id", "shop", "--file", file, "--cluster", url, "--notify", `echo "$HIGHLANDER_MESSAGE" >>`+file+".sent")
	status := awaitOutput(t, []string{"status", "--cluster", url}, 0, "Killed sh …")
	eventually(t, func() error {
		sent, _ := os.ReadFile(file + ".sent") // it does not exist at first
		if status += string(sent); !strings.Contains(string(sent), "Killed") {
			return os.ErrNotExist
		}
		return nil
	})
	if strings.Contains(status+p.stderr.all(), "s3cret") {
		t.Errorf("the status and the message are:\n%s", status)
	}
}

func TestTraceOfAShellShowsNoSecretVariable(t *testing.T) {
	t.Parallel()
	const trace = `set -x; : sent "$API_TOKEN" "$PGPASSWORD"`
	crontab := func(line string) string {
		return writeFile(t, "crontab", "PGPASSWORD=s3cret-of-the-file\n"+line+"\n", 0o600)
	}
	for name, test := range map[string]struct {
		args []string
		want string
	}{
		"worker":      {[]string{"serve", "--", "sh", "-c", trace + "; exit 1"}, "sent xxxxx"},
		"check":       {[]string{"serve", "--only-if", `echo sent "$API_TOKEN"; exit 1`, "--", "true"}, "sent xxxxx"},
		"failed job":  {[]string{"cron", "--file", crontab("@reboot " + trace + "; exit 1")}, "sent xxxxx xxxxx"},
		"running job": {[]string{"cron", "--file", crontab("@every 1s " + trace + "; sleep 600")}, "sent xxxxx xxxxx"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := clusterURLs(t, 1)[0]
			p := prepare(t, slices.Insert(test.args, 1, "--id", "shop", "--cluster", url)...)
			p.cmd.Env = append(p.cmd.Env, "API_TOKEN=s3cret-of-the-node")
			p.start()
			if status := awaitOutput(t, []string{"status", "--json", "--cluster", url}, 0, test.want); strings.Contains(status, "s3cret") {
				t.Errorf("the status is:\n%s", status)
			}
		})
	}
}

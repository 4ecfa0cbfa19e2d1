//go:build unix

package cronhost

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"highlander/internal/crontab"
)

func TestRelativePathInTheHomeIsRefused(t *testing.T) {
	home, app := t.TempDir(), t.TempDir()
	for _, name := range []string{"tmp/a", "bin/mine", "backup/a", "old.log", "site/a", "out", ".profile"} {
		writeFile(t, home+"/"+name, "")
	}
	for _, name := range []string{"tmp/a", "bin/rails", "report", "shared/a"} {
		writeFile(t, app+"/"+name, "")
	}
	must(t, os.Symlink(app+"/shared", home+"/shared"))
	t.Setenv("HOME", home)
	t.Chdir(app)

	for command, want := range map[string]string{
		"find tmp -mtime +7 -delete":          "tmp",
		`find "tmp" -delete`:                  "tmp",
		"purge tmp":                           "tmp",
		"/bin/rm -r backup":                   "backup",
		"find . -delete":                      ".",
		"bin/mine":                            "bin/mine",
		"true;./bin/mine":                     "bin/mine",
		"rm -f *.log":                         "old.log",
		"rm -f tmp/*.gone":                    "tmp",
		"pg_dump >backup/$(date +%F).sql":     "backup",
		"date >>out":                          "out",
		"cd site; rm -r cache":                "site",
		". .profile; true":                    ".profile",
		"ssh db dump >out":                    "out",
		"ssh db true; rm -r tmp":              "tmp",
		"curl -s db | jq . | grep -q .":       "",
		"tar czf /x -C /srv/data . tmp":       "",
		"find /srv -name tmp":                 "",
		"ssh db rm -r tmp":                    "",
		"docker exec web bin/mine":            "",
		"rm -r tmp; echo 'unclosed":           "",
		"rm *file":                            "",
		"./report":                            "",
		"bin/rails runner Report":             "",
		"restic backup /srv":                  "",
		"true && tmp --all":                   "",
		"find shared/ -delete":                "",
		"cd /srv && find tmp -delete":         "",
		"cd ~ && find . -delete":              "",
		". /etc/profile; find /tmp ~/tmp":     "",
		"find /srv -name '*.log' 2>&1 # tmp":  "",
		`psql -c "vacuum tmp" ""; ls $HOME/*`: "",
	} {
		err := checkWorkDir(crontab.Entry{Line: 1, Command: command})
		if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), `line 1: "`+want+`" exists in `+home) {
			t.Errorf("%s: error %v, want the path %q", command, err, want)
		}
	}

	const command = "find tmp . -delete"
	must(t, checkWorkDir(crontab.Entry{Command: command, Env: []string{"HOME=" + app}}))
	must(t, checkWorkDir(crontab.Entry{Command: command, User: "root"}))
	for _, home := range []string{"/", app} {
		t.Setenv("HOME", home)
		must(t, checkWorkDir(crontab.Entry{Command: command}))
	}
}

func TestRunningNodeReportsARefusalThatTheHostCauses(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(t.TempDir())
	writeFile(t, "crontab", "@daily date >report.csv && cp report.csv ~/\n")
	file := crontabAt("crontab")
	content, err := file.Load()
	must(t, err)

	synctest.Test(t, func(t *testing.T) {
		reports := make(chan error)
		r := NewReloader(file, content, slog.New(slog.DiscardHandler), func([]Job) {}, func(err error) { reports <- err }, nil)
		ctx, cancel := context.WithTimeout(t.Context(), 3*hostCheckInterval)
		defer cancel()
		go r.Run(ctx, nil)

		writeFile(t, home+"/report.csv", "")
		if err := <-reports; err == nil || !strings.Contains(err.Error(), `"report.csv" exists`) {
			t.Errorf("the report is %v, want the refusal", err)
		}
		must(t, os.Remove(home+"/report.csv"))
		must(t, <-reports)
	})
}

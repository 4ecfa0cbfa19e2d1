//go:build unix

package cronhost

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/crontab"
	"highlander/internal/hooks"
)

// fakeHost makes a new directory the root of the host, and returns a function that writes a file there.
func fakeHost(t *testing.T) (write func(name, text string)) {
	hostRoot = t.TempDir()
	t.Cleanup(func() { hostRoot = "/" })
	return func(name, text string) { writeFile(t, filepath.Join(hostRoot, name), text) }
}

// fakeCronHost is like fakeHost, with Debian's daemon. The command crontab prints the crontab of root.
func fakeCronHost(t *testing.T) (write func(name, text string)) {
	write = fakeHost(t)
	write("run/crond.pid", "42\n")
	write("proc/42/comm", "cron\n")
	write("bin/crontab", "#!/bin/sh\ncat '"+hostRoot+"/var/spool/cron/crontabs/root'\n")
	t.Setenv("PATH", hostRoot+"/bin:"+os.Getenv("PATH"))
	return write
}

func TestFileThatARunningCronReadsIsFound(t *testing.T) {
	write := fakeHost(t)
	root := hostRoot
	reads := func(name string) bool { return findCronDaemon().check(filepath.Join(root, name)) != nil }

	want := map[string]bool{
		"etc/crontab": true, "etc/cron.d/shop": true, "var/spool/cron/crontabs/root": true, "srv/linked": true,
		"etc/cron.d/shop.off": false, "etc/shop.crontab": false,
	}
	for name := range want {
		write(name, "")
	}
	for link, target := range map[string]string{"etc/cron.d/link": "../../srv/linked", "srv/link": "../etc/cron.d/shop"} {
		if err := os.Symlink(target, filepath.Join(root, link)); err != nil {
			t.Fatal(err)
		}
		want[link] = true
	}

	write("etc/cron.d/highlander/shop", "")
	maps.Copy(want, map[string]bool{"etc/cron.d": true, "var/spool/cron/crontabs": true, "etc/cron.d/highlander": false, "etc": false})

	if reads("etc/cron.d/shop") {
		t.Error("the file counts in a container without a daemon")
	}
	write("run/crond.pid", "42\n")
	if reads("etc/crontab") {
		t.Error("a daemon that has ended counts")
	}
	write("proc/42/comm", "cronolog\n")
	if reads("etc/crontab") {
		t.Error("another program with the daemon's pid counts")
	}
	write("proc/42/comm", "cron\n")
	for name, want := range want {
		if got := reads(name); got != want {
			t.Errorf("%s: %t", name, got)
		}
	}
	if err := findCronDaemon().check(root + "/etc/crontab"); !strings.Contains(fmt.Sprint(err), "move only your lines") {
		t.Errorf("the remedy for /etc/crontab is %v", err)
	}

	write("proc/42/comm", "crond\n")
	if !reads("etc/cron.d/shop.off") {
		t.Error("cronie skips a name with a dot")
	}
	write("proc/42/comm", "cron\n")
	must(t, os.Rename(root+"/run/crond.pid", root+"/run/cron.pid"))
	if !reads("etc/cron.d/shop.off") {
		t.Error("SUSE's cronie skips a name with a dot")
	}
}

func TestCopyOfAJobThatCronRunsIsRefused(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"etc/cron.d/shop", "MAILTO=ops\n30  2 * * *\troot  /srv/report --all\n", "/etc/cron.d/shop,"},
		{"etc/crontab", "61 * * * * root bad\n30 2 * * * www-data /srv/report --all\n", "/etc/crontab,"},
		{"var/spool/cron/crontabs/root", "30 2 * * * /srv/report --all\n", ` -e",`},
		{"var/spool/cron/crontabs/root.bak", "30 2 * * * /srv/report --all\n", ""},
		{"etc/cron.d/shop.disabled", "30 2 * * * root /srv/report --all\n", ""},
		{"etc/cron.d/shop", "# 30 2 * * * root /srv/report --all\n", ""},
		{"etc/cron.d/shop", "DIR=/srv\n30 02 * * * root $DIR/report --all\n", "/etc/cron.d/shop,"},
		{"etc/cron.d/shop", "30 3 * * * root /srv/report --all\n", ""},
		{"etc/cron.d/shop", "30 2 * * * root /srv/report --all # on each host\n", ""},
	} {
		write := fakeCronHost(t)
		write(c.name, c.text)
		write("srv/shop.crontab", "\n30 2 * * * /srv/report --all\n")
		file := crontabAt(hostRoot + "/srv/shop.crontab")
		content, err := file.Load()
		must(t, err)
		if _, _, err := file.Parse(content); (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "line 2: ")) {
			t.Errorf("%s with %q: the error is %v, want %q", c.name, c.text, err, c.want)
		}

		job := Job{Schedule: "30 2 * * *"}
		job.Command.Args = []string{"/srv/report", "--all"}
		if err := CheckCronDaemon(job); (err == nil) != (c.want == "") {
			t.Errorf("%s with %q: the error of a single job is %v", c.name, c.text, err)
		}

		file.CheckOnly = true // the guide has users check a copy while cron still runs the original
		if _, warnings, err := file.Parse(content); err != nil || strings.Contains(fmt.Sprint(warnings), "runs the same job") != (c.want != "") {
			t.Errorf("%s with %q: a check has the error %v, and the warnings %q", c.name, c.text, err, warnings)
		}
	}
}

func TestSameTextCanBeAnotherJob(t *testing.T) {
	for name, pair := range map[string][2]crontab.Entry{
		"another home":     {{Command: "cd ~/app && ./run", User: "alice"}, {Command: "cd ~/app && ./run"}},
		"another variable": {{Command: "backup ${DB}", Env: []string{"DB=staging"}}, {Command: "backup ${DB}", Env: []string{"DB=live"}}},
	} {
		if cronJobOf(pair[0], "root") == cronJobOf(pair[1], "root") || cronJobOf(pair[0], "alice") != cronJobOf(pair[0], "root") {
			t.Errorf("with %s, the jobs are %+v and %+v", name, cronJobOf(pair[0], "root"), cronJobOf(pair[1], "root"))
		}
	}
}

func TestLineOfTheSystemIsLeftToCron(t *testing.T) {
	daily := cronJobOf(crontab.Entry{Command: "test -x /usr/sbin/anacron || { cd / && run-parts --report /etc/cron.daily; }"}, "root")
	if err := daily.refusal("/etc/crontab"); !strings.HasSuffix(err.Error(), "leave it to cron, and remove this line") {
		t.Error(err)
	}
}

func TestRunningNodeReportsAJobThatCronGetsLater(t *testing.T) {
	write := fakeCronHost(t)
	synctest.Test(t, func(t *testing.T) {
		write("srv/shop.crontab", "@daily /srv/a\n")
		f := follow(t, hostRoot+"/srv/shop.crontab")

		write("etc/cron.d/shop", "@daily root /srv/a\n@daily root /srv/b\n")
		f.expect(hostCheckInterval+time.Second, 1, hooks.CopyFaults{InCron: hostRoot + "/etc/cron.d/shop"})
		write("srv/shop.crontab", "@daily /srv/a\n@daily /srv/other\n") // an edit is not held up
		f.expect(time.Minute, 2, hooks.CopyFaults{InCron: hostRoot + "/etc/cron.d/shop"})
		write("srv/shop.crontab", "@daily /srv/a\n")
		write("etc/cron.d/shop", "@daily root /srv/b\n")
		f.expect(cronCheckInterval, 1, hooks.CopyFaults{})

		// An added line waits until cron no longer has it.
		write("srv/shop.crontab", "@daily /srv/a\n@daily /srv/b\n")
		if f.expect(time.Minute, 1, hooks.CopyFaults{}); !f.isBad.Load() {
			t.Error("the reload was not refused")
		}
		write("etc/cron.d/shop", "")
		if f.expect(cronCheckInterval, 2, hooks.CopyFaults{}); f.isBad.Load() {
			t.Error("the reload is still refused")
		}
	})
}

func TestEnvironmentFileIsRefusedUnlessItCanBeRead(t *testing.T) {
	write := fakeHost(t)
	valueOfBase := func() string { return strings.Join(new(Job).Environ()[:1], "") }
	must(t, CheckEnvironment())

	write("etc/environment", "BASE=/srv\n")
	must(t, CheckEnvironment())
	parsed := lastEnvironment.Load()
	if got := valueOfBase(); got != "BASE=/srv" || lastEnvironment.Load() != parsed {
		t.Errorf("a run gets %s, and has parsed the file again: %t", got, lastEnvironment.Load() != parsed)
	}
	write("etc/environment", "BASE=/srv/shop\n")
	if got := valueOfBase(); got != "BASE=/srv/shop" {
		t.Errorf("after an edit, a run gets %s", got)
	}

	write("etc/environment", strings.Repeat("#", maxSize+1))
	if got, err := valueOfBase(), CheckEnvironment(); got != "BASE=/srv/shop" || err == nil {
		t.Errorf("with a file that cannot be read, a run gets %s, and a start the error %v", got, err)
	}
}

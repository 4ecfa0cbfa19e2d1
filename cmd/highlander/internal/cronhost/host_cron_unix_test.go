//go:build unix

package cronhost

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func TestFileThatARunningCronReadsIsFound(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	reads := func(name string) bool { return findCronDaemon(root).check(filepath.Join(root, name)) != nil }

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
}

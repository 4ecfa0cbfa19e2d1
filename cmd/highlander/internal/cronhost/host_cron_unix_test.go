//go:build unix

package cronhost

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCronReads(t *testing.T) {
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

	if cronReadsBelow(root, "/etc/cron.d/shop") {
		t.Error("the file counts in a container without a daemon")
	}
	write("run/crond.pid", "42\n")
	if cronReadsBelow(root, "/etc/crontab") {
		t.Error("a daemon that has ended counts")
	}
	write("proc/42/comm", "cronolog\n")
	if cronReadsBelow(root, "/etc/crontab") {
		t.Error("another program with the daemon's pid counts")
	}
	write("proc/42/comm", "cron\n")
	for file, want := range map[string]bool{"/etc/crontab": true, "/etc/cron.d/shop": true, "/etc/cron.d/shop.off": false, "/etc/shop.crontab": false} {
		if got := cronReadsBelow(root, file); got != want {
			t.Errorf("%s: %t", file, got)
		}
	}
}

package cronhost

import (
	"os"
	"path/filepath"
	"strings"
)

// cronFiles are the patterns of the files that a cron daemon runs.
var cronFiles = []string{"etc/crontab", "etc/cron.d/*", "var/spool/cron/*", "var/spool/cron/*/*"}

// pathForCron returns the path by which a running cron daemon reads a file, or "" if no daemon reads it. Either
// path may be a link to the other. root is "/" except in tests.
func pathForCron(root, file string) string {
	// The pid file may be left over, and another program may have the pid by now.
	pid, _ := os.ReadFile(filepath.Join(root, "run/crond.pid"))
	name, _ := os.ReadFile(filepath.Join(root, "proc", strings.TrimSpace(string(pid)), "comm"))
	info, err := os.Stat(file)
	if err != nil || string(name) != "cron\n" && string(name) != "crond\n" {
		return ""
	}

	for _, pattern := range cronFiles {
		paths, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, path := range paths {
			isSkipped := pattern == "etc/cron.d/*" && strings.ContainsAny(filepath.Base(path), ".~") // by Debian's cron
			if other, err := os.Stat(path); err == nil && !isSkipped && os.SameFile(info, other) {
				return path
			}
		}
	}
	return ""
}

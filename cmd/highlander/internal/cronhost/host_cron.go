package cronhost

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// cronFile matches the files that the cron daemon runs. Debian's skips names with a dot.
var cronFile = regexp.MustCompile(`^/etc/(crontab|cron\.d/[\w-]+)$|^/var/spool/cron/`)

// cronReads reports whether a cron daemon is running on this machine, and runs a file.
func cronReads(file string) bool { return cronReadsBelow("/", file) }

func cronReadsBelow(root, file string) bool {
	file, _ = filepath.Abs(file) // after an error, it does not match
	if !cronFile.MatchString(file) {
		return false
	}

	// The file may be left over, and another program may have the pid by now.
	pid, _ := os.ReadFile(filepath.Join(root, "run/crond.pid"))
	name, _ := os.ReadFile(filepath.Join(root, "proc", strings.TrimSpace(string(pid)), "comm"))
	return string(name) == "cron\n" || string(name) == "crond\n"
}

package cronhost

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// cronPaths are the patterns of the files and directories that a cron daemon reads.
var cronPaths = []string{"etc/crontab", "etc/cron.d", "etc/cron.d/*", "var/spool/cron", "var/spool/cron/*", "var/spool/cron/*/*"}

// cronDaemon has what a running cron daemon reads, by path. It is empty if no daemon is running.
type cronDaemon map[string]fs.FileInfo

// findCronDaemon returns this host's cron daemon. root is "/" except in tests.
func findCronDaemon(root string) cronDaemon {
	// The pid file may be left over, and another program may have the pid by now.
	pid, _ := os.ReadFile(filepath.Join(root, "run/crond.pid"))
	name, _ := os.ReadFile(filepath.Join(root, "proc", strings.TrimSpace(string(pid)), "comm"))
	if string(name) != "cron\n" && string(name) != "crond\n" {
		return nil
	}

	d := cronDaemon{}
	for _, pattern := range cronPaths {
		paths, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, path := range paths {
			info, err := os.Stat(path)
			if err != nil {
				continue
			}
			isSkipped := pattern == "etc/cron.d/*" && (info.IsDir() || strings.ContainsAny(filepath.Base(path), ".~")) // by Debian's cron
			if !isSkipped {
				d[path] = info
			}
		}
	}
	return d
}

// check refuses a file or directory that the daemon reads. Either path may be a link to the other.
func (d cronDaemon) check(path string) error {
	if len(d) == 0 {
		return nil
	}
	info, _ := os.Stat(path) // after an error, no file is the same
	for own, other := range d {
		switch {
		case !os.SameFile(info, other):
		case info.IsDir():
			return errors.New("this host's cron daemon runs its files too; move those for highlander to another directory, such as /etc/highlander/NAME.crontab")
		default:
			return fmt.Errorf("this host's cron daemon runs it too; move %s out of cron's reach, such as to /etc/highlander", own)
		}
	}
	return nil
}

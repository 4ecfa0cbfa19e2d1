package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/host"
	"highlander/cmd/highlander/internal/node"
	"highlander/cron"
)

// setUser has the job run as the user of an entry, if it has one. Call it after setCommand.
func (j *cronJob) setUser(entry cron.Entry) error {
	if entry.User == "" {
		return nil
	}
	user, err := host.LookupUser(entry.User)
	if err != nil {
		return fmt.Errorf("user %.40q: %w; create the user, or give --system=false if the file has no user column", entry.User, err)
	}
	if own := os.Geteuid(); own != 0 && own != int(user.UID) {
		return fmt.Errorf("user %.40q: highlander runs with uid %d, and is neither root nor that user; start it as one of them, or change the user column", entry.User, own)
	}
	j.command.User = &guard.User{UID: user.UID, GID: user.GID, Groups: user.Groups}

	// As in cron, the file may set HOME, but not the name of the user. The last value counts.
	j.env = slices.Concat([]string{"HOME=" + user.Home}, j.env, []string{"USER=" + entry.User, "LOGNAME=" + entry.User})
	if entry.Getenv("HOME") == "" {
		j.command.Dir = user.Home
	}
	if info, err := os.Stat(j.command.Dir); err != nil || !info.IsDir() { // such as /nonexistent
		j.command.Dir = "/"
	}
	return nil
}

// mayBeUserColumn reports whether word is the first of several in command, and is no path.
func mayBeUserColumn(command, word string) bool {
	words := strings.Fields(command)
	return len(words) > 1 && words[0] == word && !strings.Contains(word, "/") && !strings.ContainsAny(words[1][:1], "-<>|&;")
}

// environ returns the environment of one run.
//
// A job of another user inherits only variables that are known to be harmless: the credentials of
// the cluster can be in many, such as HIGHLANDER_CLUSTER and PGPASSWORD.
func (j *cronJob) environ(lease highlander.LeaseInfo, tick time.Time) []string {
	inherited := os.Environ()
	if user := j.command.User; user != nil && int(user.UID) != os.Geteuid() {
		inherited = slices.DeleteFunc(inherited, func(variable string) bool {
			name, _, _ := strings.Cut(variable, "=")
			return !slices.Contains([]string{"PATH", "TZ", "LANG", "LANGUAGE"}, name) && !strings.HasPrefix(name, "LC_")
		})
	}
	return node.EnvironFrom(inherited, lease, append(slices.Clip(j.env), "HIGHLANDER_TICK="+tick.Format(time.RFC3339))...)
}

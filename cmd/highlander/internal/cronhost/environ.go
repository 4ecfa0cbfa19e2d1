package cronhost

import (
	"cmp"
	"os"
	"os/user"
	"regexp"
	"slices"
	"strings"
)

// Environ returns the variables that a run of the job gets from this host, to which Env is added. Of several
// values for a name, the last counts.
func (j *Job) Environ() []string {
	text, _ := os.ReadFile("/etc/environment") // as under cron, it is optional, and is read for each run
	return slices.Concat(parseEnvironment(string(text)), j.inherited(), []string{"HOME=" + ownHome()})
}

// inherited returns the variables that the job gets from highlander. A job of another user gets only those
// that are known to be harmless: the credentials of the cluster can be in many, such as HIGHLANDER_CLUSTER
// and PGPASSWORD.
func (j *Job) inherited() []string {
	if user := j.Command.User; user == nil || int(user.UID) == os.Geteuid() {
		return os.Environ()
	}
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !slices.Contains([]string{"PATH", "TZ", "LANG", "LANGUAGE"}, name) && !strings.HasPrefix(name, "LC_")
	})
}

// ownHome returns the home of highlander's user. systemd sets no HOME for a unit without User=, and a
// container's user may have no account.
func ownHome() string {
	home := os.Getenv("HOME")
	if home == "" {
		if account, err := user.Current(); err == nil {
			home = account.HomeDir
		}
	}
	return cmp.Or(home, "/")
}

var (
	continuedLine   = regexp.MustCompile(`(?m)^([^#\n]*)\\[ \t]*\n`)
	environmentLine = regexp.MustCompile(`(?m)^[ \t]*(?:export )?(\w+)=(?:["']([^#\n]*?)["']?|([^#\n]*))(?:#|$)`)
)

// parseEnvironment returns the variables in the text of /etc/environment, as pam_env reads them: a # begins a
// comment even within quotes, and nothing is expanded. It omits highlander's own settings, which have secrets.
func parseEnvironment(text string) (env []string) {
	for _, m := range environmentLine.FindAllStringSubmatch(continuedLine.ReplaceAllString(text, "$1"), -1) {
		if name, quoted, plain := m[1], m[2], m[3]; !strings.HasPrefix(name, "HIGHLANDER_") {
			env = append(env, name+"="+quoted+plain)
		}
	}
	return env
}

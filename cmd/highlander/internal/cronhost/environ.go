package cronhost

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"highlander/internal/connect/smallfile"
)

// Environ returns the variables that a run of the job gets from this host, to which Env is added. Of several
// values for a name, the last counts.
func (j *Job) Environ() []string {
	host, _ := readEnvironment() // the start has checked the file, so there are earlier values
	return slices.Concat(host, j.inherited(), []string{"HOME=" + ownHome()})
}

// CheckEnvironment refuses to run jobs without the variables that cron would give them. With an empty variable,
// "rm -r $BASE/old" deletes other files.
func CheckEnvironment() error {
	if _, err := readEnvironment(); err != nil {
		return fmt.Errorf("jobs need the variables of /etc/environment (%w); let this user read it, or run highlander as root with a user column", err)
	}
	return nil
}

// environmentFile is one version of /etc/environment.
type environmentFile struct {
	info      fs.FileInfo
	variables []string
}

var lastEnvironment atomic.Pointer[environmentFile]

// readEnvironment returns the variables of /etc/environment. As under cron, the file is optional, and an edit
// applies to the next run. It is parsed only when it has changed. With an error, the last variables are returned.
func readEnvironment() ([]string, error) {
	path, last := filepath.Join(hostRoot, "etc/environment"), cmp.Or(lastEnvironment.Load(), new(environmentFile))
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && info.Size() == 0: // also a mount of /dev/null
		return nil, nil
	case err == nil && os.SameFile(info, last.info) && isUnchanged(info, last.info):
		return last.variables, nil
	}
	text, err := smallfile.ReadRaw(path, maxSize)
	if err != nil {
		return last.variables, err
	}
	file := &environmentFile{info, parseEnvironment(string(text))}
	lastEnvironment.Store(file)
	return file.variables, nil
}

func isUnchanged(now, earlier fs.FileInfo) bool {
	return now.ModTime().Equal(earlier.ModTime()) && now.Size() == earlier.Size() && now.Mode() == earlier.Mode()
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

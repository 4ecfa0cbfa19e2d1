//go:build unix

package guard

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// errCannotStopUser refuses a command that the guard could start, but not stop.
var errCannotStopUser = errors.New("to run a command as another user, highlander must be root with CAP_KILL, CAP_SETUID and CAP_SETGID")

// In the methods below, a nil User is the user of this process, with its groups.

func (u *User) isOwn() bool { return u != nil && int(u.UID) == os.Geteuid() }

func (u *User) credential() *syscall.Credential {
	if u == nil {
		return nil
	}
	return &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
}

// enter returns an error unless u may change to dir.
func (u *User) enter(dir string) error {
	if u == nil {
		return unix.Access(dir, unix.X_OK)
	}

	// Only a process of that user can tell, given ACLs and NFS. The child changes its user and
	// its directory, and then fails to execute a path that is too long.
	attr := &syscall.ProcAttr{Dir: dir, Sys: &syscall.SysProcAttr{Credential: u.credential()}}
	if _, err := syscall.ForkExec(strings.Repeat("x", unix.PathMax+1), nil, attr); !errors.Is(err, syscall.ENAMETOOLONG) {
		return err
	}
	return nil
}

// lookPath is like [exec.LookPath] for a name, and skips the directories that u may not enter.
func (u *User) lookPath(name string) (string, error) {
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if !filepath.IsAbs(dir) {
			continue
		}
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil && u.enter(dir) == nil {
			return path, nil
		}
	}
	return "", exec.ErrNotFound
}

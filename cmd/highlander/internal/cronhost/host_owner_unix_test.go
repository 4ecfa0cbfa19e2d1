//go:build unix

package cronhost

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestCrontabThatOtherUsersCanChange(t *testing.T) {
	suite.NeedCI(t)
	for name, test := range map[string]struct {
		setUp     string // a script that runs beside the crontab dir/file, to which link points
		cause     string // empty if the crontab is safe
		needsRoot bool
	}{
		"a private file":                     {setUp: "true"},
		"a file that all can read":           {setUp: "chmod 644 dir/file"},
		"a file that all can write":          {setUp: "chmod 666 dir/file", cause: "/dir/file has the mode 0666"},
		"a named pipe that all can write":    {setUp: "rm dir/file; mkfifo -m 666 dir/file", cause: "/dir/file has the mode 0666"},
		"a directory that all can write":     {setUp: "chmod 777 dir", cause: "/dir has the mode 0777"},
		"a sticky directory":                 {setUp: "chmod 1777 dir"},
		"a link in a writable directory":     {setUp: "mkdir -m 777 open; ln -s ../dir/file open/hop; ln -sf open/hop link", cause: "/open has the mode 0777"},
		"a link to a link of a directory":    {setUp: "ln -s dir current; ln -sf current/file link; chmod 646 dir/file", cause: "/dir/file has the mode 0646"},
		"the parent of a link":               {setUp: "mkdir dir/sub; ln -s dir/sub current; ln -sf current/../file link; chmod 666 dir/file", cause: "/dir/file has the mode 0666"},
		"a loop of links":                    {setUp: "ln -s link loop; ln -sf loop link"},
		"a file that root's group can write": {setUp: "chmod 664 dir/file", cause: "/dir/file has the mode 0664", needsRoot: true},
		"another user's file":                {setUp: "chown 4242 dir/file", cause: "/dir/file belongs to uid 4242", needsRoot: true},
		"another user's directory":           {setUp: "chown 4242 dir", cause: "/dir belongs to uid 4242", needsRoot: true},
		"another user's link":                {setUp: "chown -h 4242 link", cause: "/link belongs to uid 4242", needsRoot: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.needsRoot && os.Geteuid() != 0 {
				suite.Need(t, "chown", errors.New("the test does not run as root"))
			}
			setUp := exec.CommandContext(t.Context(), "sh", "-ec", "umask 077; mkdir dir; touch dir/file; ln -s dir/file link; "+test.setUp)
			setUp.Dir = t.TempDir()
			suite.Must(t, errors.Join(os.Chmod(setUp.Dir, 0o700), setUp.Run()))

			e, found := findExposure(filepath.Join(setUp.Dir, "link"))
			if found != (test.cause != "") || !strings.HasSuffix(e.cause, test.cause) {
				t.Errorf("the exposure is %+v, want the cause %q", e, test.cause)
			}
		})
	}
}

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

func TestCrontabThatOtherUsersCanChangeIsRefused(t *testing.T) {
	suite.NeedCI(t)
	for name, test := range map[string]struct {
		setUp     string // a script that runs beside the crontab dir/file, to which link points
		remedy    string // empty if the crontab is accepted
		needsRoot bool
	}{
		"a private file":                     {setUp: "true"},
		"a file that all can read":           {setUp: "chmod 644 dir/file"},
		"a file that all can write":          {setUp: "chmod 646 dir/file", remedy: "chmod go-w"},
		"a file that its own group can edit": {setUp: "chmod 664 dir/file"},
		"a directory that all can write":     {setUp: "chmod 777 dir"},
		"the null device":                    {setUp: "ln -sf /dev/null link"},
		"a file that another group can edit": {setUp: "chgrp 4242 dir/file; chmod 664 dir/file", remedy: "chmod go-w", needsRoot: true},
		"another user's file":                {setUp: "chown 4242 dir/file", remedy: "chown root", needsRoot: true},
		"another user's link":                {setUp: "chown -h 4242 link", remedy: "chown -h root", needsRoot: true},
		"another user's directory":           {setUp: "chown 4242 dir", needsRoot: true},
		"the file of sudo's caller":          {setUp: "chown -h 1000:1001 dir/file link; chmod 664 dir/file", needsRoot: true},
		"the caller's file in a team":        {setUp: "chown 1000:4242 dir/file; chmod 664 dir/file", remedy: "chmod go-w", needsRoot: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.needsRoot && os.Geteuid() != 0 {
				suite.Need(t, "chown", errors.New("the test does not run as root"))
			}
			t.Setenv("SUDO_UID", "1000")
			t.Setenv("SUDO_GID", "1001")
			dir := t.TempDir()
			run := func(script string) {
				cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
				cmd.Dir = dir
				suite.Must(t, cmd.Run())
			}
			run("umask 077; mkdir dir; touch dir/file; ln -s dir/file link; " + test.setUp)

			file := File{Path: filepath.Join(dir, "link")}
			if _, err := file.Load(); test.remedy != "" {
				if !errors.As(err, new(ExposedError)) || !strings.HasSuffix(err.Error(), test.remedy+" "+file.Path) {
					t.Fatalf("the error is %v, want the remedy %q", err, test.remedy)
				}
				run(test.remedy + " link")
			}
			_, err := file.Load()
			suite.Must(t, err)
		})
	}
}

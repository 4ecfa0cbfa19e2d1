//go:build unix

package workdir

import (
	"os"
	"os/exec"
	"testing"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/suite"
)

func TestFileOfTheURLFollowsTheLink(t *testing.T) {
	root := t.TempDir()
	deploy := func(script string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = root
		suite.Must(t, cmd.Run())
	}
	deploy("mkdir -p all/1 all/2 all/3 all/4; echo 1 >all/1/secret; echo 2 >all/2/secret; echo 4 >all/4/secret; ln -s all/1 current")
	deploy("echo shared >all/secret; echo wrong >secret")
	t.Chdir(root + "/current")
	dir, err := os.Getwd()
	suite.Must(t, err)
	Init(dir)
	t.Cleanup(func() { Init("") })

	for _, step := range []struct{ script, path, want string }{
		{"true", "secret", "1"},
		{"ln -sfn all/2 current", "secret", "2"},
		{"true", "../secret", "shared"},
		{"rm current", "secret", "2"},
		{"ln -s all/3 current", "secret", "2"},
		{"rm -r all/2", "secret", "password-file: open secret: no such file or directory"},
		{"ln -sfn all/4 current", "secret", "4"},
		{"mv all moved", "secret", "4"},
		{"rm moved/4/secret", "secret", "password-file: open secret: no such file or directory"},
	} {
		deploy(step.script)
		got, err := smallfile.Password(step.path)
		if err != nil {
			got = err.Error()
		}
		if got != step.want {
			t.Errorf("after %q, %s has %q, want %q", step.script, step.path, got, step.want)
		}
	}
}

//go:build unix

package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

func TestCopyToReplacesAnEarlierCopy(t *testing.T) {
	dir := t.TempDir()
	target := filepath.Join(dir, "highlander")
	must(t, os.WriteFile(target, []byte("cut short"), 0o400))
	command(t, "copy-to", dir)

	path, err := os.Executable()
	must(t, err)
	self, err := os.Stat(path)
	must(t, err)
	copied, err := os.Stat(target)
	must(t, err)
	if copied.Size() != self.Size() || copied.Mode() != 0o755 {
		t.Errorf("the copy has %d of %d bytes, and the mode %v", copied.Size(), self.Size(), copied.Mode())
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("the directory has %v, %v", files, err)
	}

	for _, path := range []string{"", target, filepath.Join(dir, "missing")} {
		var log strings.Builder
		if code := execute([]string{"copy-to", path}, io.Discard, &log); code != cli.ExitUsage || !strings.Contains(log.String(), "an existing directory") {
			t.Errorf("copy-to %q exits with %d and says %q", path, code, log.String())
		}
	}
}

//go:build unix

package gossip_test

import (
	"os"
	"path/filepath"
	"testing"

	"highlander/internal/test/suite"
)

func TestRelativeFolderStaysWhereItWasOpenedWhenTheLinkTurns(t *testing.T) {
	w, first, current := newFolderWorld(t), t.TempDir(), filepath.Join(t.TempDir(), "current")
	suite.Must(t, os.Symlink(first, current))
	t.Chdir(current)
	suite.Must(t, os.Symlink(t.TempDir(), "shared"))

	w.joinWith("shared", "outside")
	l := acquire(t, w.joinWith("state", "inside"), "id")
	w.awaitLog("a deploy would leave it behind", 1)
	if lines := w.logged("a deploy would leave it behind"); len(lines) != 1 {
		t.Errorf("the warnings are %q", lines)
	}

	suite.Must(t, os.Remove(current))
	suite.Must(t, os.Symlink(t.TempDir(), current))
	suite.Must(t, saveTo(t, l, "saved"))
	recordFile(t, filepath.Join(first, "state"), "id")
}

package gossip_test

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/base/retry"
	"highlander/internal/test/suite"
)

// awaitWarning waits until the report of asked has a warning of node that contains want, or no warning
// of node if want is empty.
func awaitWarning(t *testing.T, asked, node *gossip.Cluster, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	matches := func(m highlander.Member) bool {
		got := m.Warnings.Quorum + m.Warnings.Folder + m.Warnings.Port
		return m.Node == node.Node() && strings.Contains(got, want) && (got == "") == (want == "")
	}
	for {
		report, err := asked.Inspect(ctx)
		if slices.ContainsFunc(report.Members, matches) {
			return
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("the members are %+v, %v; want the warning %q for %s", report.Members, err, want, node.Node())
		}
	}
}

func TestFolderOfAStandbyIsReportedWhileItCannotBeWritten(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	dir := w.folderWith(t, "id")
	holder := w.joinWith(t.TempDir(), "holder")
	standby := w.joinWith(dir, "standby", holder)

	unblock := blockWrites(t, dir, "id")
	suite.Must(t, saveTo(t, acquire(t, holder, "id"), "new"))
	awaitWarning(t, holder, standby, "cannot write "+dir)
	unblock()
	awaitWarning(t, holder, standby, "")
}

func TestDamagedFileIsReportedUntilItIsDeleted(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	dir := w.folderWith(t, "id")
	file := recordFile(t, dir, "id")
	suite.Must(t, os.WriteFile(file, []byte("garbage"), 0o600))
	w.config.StateOptional = true
	suite.Must(t, w.joinWith(dir, "a").Close())

	c := w.joinWith(dir, "a")
	awaitWarning(t, c, c, dir+" has *.damaged files")
	suite.Must(t, os.Remove(file+".damaged"))
	acquire(t, c, "id") // for a write
	awaitWarning(t, c, c, "")
}

func TestNodeWithoutItsFolderIsReported(t *testing.T) {
	t.Parallel()
	w, dir := newFolderWorld(t), t.TempDir()
	w.config.StateOptional = true
	w.joinWith(dir, "stranger")
	first := w.joinWith(dir, "a") // it looks for no other node, and so does not wait for the stranger
	awaitWarning(t, w.joinWith(t.TempDir(), "b", first), first, dir+": a running process uses it")
}

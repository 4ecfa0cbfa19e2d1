package gossip_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"highlander/internal/sys/filelock"
	"highlander/internal/test/suite"
)

// hostWithFolder returns the only host of a cluster, whose nodes all have the same state folder.
func hostWithFolder(t *testing.T) (*world, *host) {
	w := newFolderWorld(t)
	a := w.hosts(0, "a")[0]
	a.cfg.State = t.TempDir()
	return w, a
}

func TestProcessThatReplacesAnotherStoresItsRecords(t *testing.T) {
	t.Parallel()
	w, a := hostWithFolder(t)
	old := a.start()
	next := a.join()
	suite.Must(t, saveTo(t, acquire(t, next, "during"), "in the overlap"))
	suite.Must(t, old.Close())
	suite.Must(t, saveTo(t, acquire(t, next, "after"), "after the overlap"))
	suite.Must(t, next.Close())
	if lines := w.logged("without its state folder"); len(lines) > 0 {
		t.Errorf("an ordinary deploy logs %q", lines)
	}

	restarted := a.start()
	loadsFrom(t, acquire(t, restarted, "during"), "in the overlap")
	loadsFrom(t, acquire(t, restarted, "after"), "after the overlap")
}

// The lock stands for an old process that has left the cluster, and is still busy with its last write.
func TestSaveWaitsUntilTheFolderIsTakenOver(t *testing.T) {
	t.Parallel()
	_, a := hostWithFolder(t)
	lock, err := filelock.Try(filepath.Join(a.cfg.State, "highlander.lock"), os.O_CREATE, 0)
	suite.Must(t, err)
	l := acquire(t, a.start(), "id")

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := l.Save(ctx, []byte("early")); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("while nobody writes to the folder, Save returns %v", err)
	}
	lock.Release()
	suite.Must(t, saveTo(t, l, "saved"))
	recordFile(t, a.cfg.State, "id")
}

// The lock stands for a process that has started at the same time, and is still reading the folder.
func TestNodeDoesNotStartAClusterWithoutTheRecordsOfALockedFolder(t *testing.T) {
	t.Parallel()
	_, a := hostWithFolder(t)
	first := a.start()
	suite.Must(t, saveTo(t, acquire(t, first, "id"), "paused"))
	suite.Must(t, first.Close())
	lock, err := filelock.Try(filepath.Join(a.cfg.State, "highlander.lock"), os.O_CREATE, 0)
	suite.Must(t, err)

	a.cfg.Expect = 1
	joined := a.begin(a.cfg, a.listen())
	select {
	case <-joined:
		t.Fatal("Join has returned while the folder was locked")
	case <-time.After(time.Second):
	}
	lock.Release()
	loadsFrom(t, acquire(t, <-joined, "id"), "paused")
}

// The test also stands for a frozen owner of the lock, which has the same effect but would need a second
// process.
func TestOwnerThatCannotWriteDelaysOnlyOneSave(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	a := w.hosts(0, "a")[0]
	a.cfg.State = w.folderWith(t, "id")
	blockWrites(t, a.cfg.State, "id")
	a.start()
	l := acquire(t, a.join(), "id")

	const saves = 100 // with a wait for each, they would take longer than the patience
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for range saves {
		suite.Must(t, l.Save(ctx, []byte("in memory")))
	}
}

func TestFolderOfAProcessInAnotherClusterIsReportedUntilItIsFree(t *testing.T) {
	t.Parallel()
	w, a := hostWithFolder(t)
	stranger := w.joinWith(a.cfg.State, "stranger")
	c := a.start()
	awaitWarning(t, c, c, "a running process uses it")
	l := acquire(t, c, "id")
	suite.Must(t, saveTo(t, l, "in memory"))

	suite.Must(t, stranger.Close())
	awaitWarning(t, c, c, "")
	w.awaitLog("took over the state folder", 1)
	suite.Must(t, saveTo(t, acquire(t, c, "other"), "on disk"))
	suite.Must(t, c.Close())
	loadsFrom(t, acquire(t, a.start(), "id"), "in memory")
}

func TestFolderThatIsDamagedAtTheTakeoverIsOpenedAfterItsRepair(t *testing.T) {
	t.Parallel()
	w, a := hostWithFolder(t)
	old := a.start()
	next := a.join()
	damaged := filepath.Join(a.cfg.State, "records", "bad.json")
	suite.Must(t, os.WriteFile(damaged, nil, 0o600))
	suite.Must(t, old.Close())
	awaitWarning(t, next, next, "bad.json is damaged")

	suite.Must(t, os.Remove(damaged))
	w.awaitLog("took over the state folder", 1)
	awaitWarning(t, next, next, "")
}

package gossip_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

// newFolderWorld returns a world whose nodes are closed before the test's folders are removed.
func newFolderWorld(t *testing.T) *world {
	t.TempDir() // the first call registers the removal of all
	return newWorld(t)
}

// joinWith starts a node with a state folder.
func (w *world) joinWith(dir, name string, others ...*gossip.Cluster) *gossip.Cluster {
	w.t.Helper()
	w.config.State = dir
	return w.join(name, others...)
}

func saveTo(t *testing.T, l highlander.Lease, data string) error {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return l.Save(ctx, []byte(data))
}

func loadsFrom(t *testing.T, l highlander.Lease, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if data, err := l.Load(ctx); err != nil || string(data) != want {
		t.Errorf("Load returns %q, %v; want %q", data, err, want)
	}
}

// folderWith returns a folder in which each id has saved its own name.
func (w *world) folderWith(t *testing.T, ids ...string) string {
	dir := t.TempDir()
	c := w.joinWith(dir, "first")
	for _, id := range ids {
		suite.Must(t, saveTo(t, acquire(t, c, id), id))
	}
	suite.Must(t, c.Close())
	return dir
}

func recordFile(t *testing.T, dir, id string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "records", id+"-*.json"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the files of %s are %q, %v", id, files, err)
	}
	return files[0]
}

// blockWrites makes the writes of an id's record fail, also for root, until the result is called.
func blockWrites(t *testing.T, dir, id string) (unblock func()) {
	temp := recordFile(t, dir, id) + ".tmp"
	suite.Must(t, os.MkdirAll(filepath.Join(temp, "occupied"), 0o700))
	return func() { suite.Must(t, os.RemoveAll(temp)) }
}

func TestFolderKeepsCheckpointHistoryAndFailure(t *testing.T) {
	t.Parallel()
	w, dir := newFolderWorld(t), filepath.Join(t.TempDir(), "not", "there")
	first := w.joinWith(dir, "a")
	l := acquire(t, first, "id")
	suite.Must(t, saveTo(t, l, "saved"))
	l.SetCondition(highlander.Condition{
		Reason: highlander.ReasonFailed, Failure: &highlander.Failure{Time: first.Clock(), Error: "broken"},
	})
	suite.Must(t, l.Release(t.Context()))
	acquire(t, first, "other") // the release has been handled
	suite.Must(t, first.Close())

	second := w.joinWith(dir, "a")
	report, err := second.Inspect(t.Context())
	suite.Must(t, err)
	if len(report.IDs) != 2 {
		t.Fatalf("the ids are %+v", report.IDs)
	}
	for i, reason := range []highlander.Reason{highlander.ReasonFailed, highlander.ReasonStopped} {
		if h := report.IDs[i].History; len(h) != 1 || h[0].Node != first.Node() || h[0].Reason != reason {
			t.Errorf("the history of %s is %+v, want %s", report.IDs[i].ID, h, reason)
		}
	}
	if f := report.IDs[0].Failure; f == nil || f.Error != "broken" {
		t.Errorf("the failure is %+v", f)
	}
	loadsFrom(t, acquire(t, second, "id"), "saved")
}

func TestNodeWithAnOldFolderWaitsForTheNewerOne(t *testing.T) {
	t.Parallel()
	w, old, newer := newFolderWorld(t), t.TempDir(), t.TempDir()
	a := w.joinWith(old, "a")
	b := w.joinWith(newer, "b", a)
	w.see(2, a, b)
	l := acquire(t, b, "id")
	suite.Must(t, saveTo(t, l, "old"))
	suite.Must(t, a.Close())
	suite.Must(t, saveTo(t, l, "new"))
	suite.Must(t, b.Close())

	a = w.joinWith(old, "a")
	l = acquire(t, a, "id")
	loaded := make(chan struct{})
	go func() {
		defer close(loaded)
		loadsFrom(t, l, "new")
	}()
	w.awaitLog("state folders may be newer", 1)
	namesNewer := func(cause string) bool { // a long path is shortened
		return strings.Contains(cause, "the state folders b:") && strings.HasSuffix(cause, filepath.Base(newer))
	}
	if report, err := a.Inspect(t.Context()); err != nil || !namesNewer(report.Pause.Cause) || report.Pause.Until.IsZero() || !report.Pause.CheckpointsOnly {
		t.Errorf("the report is %+v, %v", report, err)
	}
	w.joinWith(newer, "b", a)
	<-loaded
}

func TestLookSaysWhetherAMemberHasAFolder(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	a := w.join("a")
	isDurable := func() bool {
		view, err := gossip.Look(t.Context(), gossip.Config{Join: []string{a.Addr()}})
		suite.Must(t, err)
		return view.Durable
	}
	if isDurable() {
		t.Error("a cluster without a folder is durable")
	}
	w.see(2, a, w.joinWith(t.TempDir(), "b", a))
	if !isDurable() {
		t.Error("a cluster with a folder is not durable")
	}
}

func TestFolderThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		spoil       func(t *testing.T, w *world, dir string)
		want        string
		optionalHas string // the checkpoint of the id "good"
	}{
		"in use": {
			spoil: func(_ *testing.T, w *world, dir string) { w.joinWith(dir, "user") },
			want:  "a running process uses it",
		},
		"of another cluster": {
			spoil: func(_ *testing.T, w *world, _ string) { w.config.Label = "other" },
			want:  `it belongs to the cluster with the label \"highlander\", not \"other\"`,
		},
		"damaged": {
			spoil:       func(t *testing.T, _ *world, dir string) { suite.Must(t, os.Truncate(recordFile(t, dir, "bad"), 20)) },
			want:        "damaged",
			optionalHas: "good",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newFolderWorld(t)
			dir := w.folderWith(t, "good", "bad")
			test.spoil(t, w, dir)

			_, err := w.tryJoin(t.Context(), bind(t, 0), "strict")
			if want := strings.ReplaceAll(test.want, `\`, ""); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), dir) {
				t.Errorf("Join returns %v, want %q and the folder", err, want)
			}

			w.config.StateOptional = true
			loadsFrom(t, acquire(t, w.join("lenient"), "good"), test.optionalHas)
			w.awaitLog(test.want, 1)
		})
	}
}

func TestSaveFailsWhileItCannotBeWritten(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	dir := w.folderWith(t, "id", "other")
	unblock := blockWrites(t, dir, "id")
	c := w.joinWith(dir, "a")
	l := acquire(t, c, "id")
	if err := saveTo(t, l, "lost"); err == nil || !strings.Contains(err.Error(), "state folder "+dir) {
		t.Errorf("Save returns %v", err)
	}
	w.awaitLog("cannot write the state folder", 1)
	suite.Must(t, saveTo(t, acquire(t, c, "other"), "unaffected"))
	held(t, l)

	unblock()
	suite.Must(t, saveTo(t, l, "kept"))
	suite.Must(t, c.Close())
	loadsFrom(t, acquire(t, w.joinWith(dir, "a"), "id"), "kept")
}

func TestSaveSucceedsIfAnOptionalFolderCannotBeWritten(t *testing.T) {
	t.Parallel()
	w := newFolderWorld(t)
	dir := w.folderWith(t, "id")
	blockWrites(t, dir, "id")
	w.config.StateOptional = true
	l := acquire(t, w.joinWith(dir, "a"), "id")
	suite.Must(t, saveTo(t, l, "in memory"))
	loadsFrom(t, l, "in memory")
	w.awaitLog("cannot write the state folder", 1)
}

func TestFolderMayBeInTheHomeDirectory(t *testing.T) {
	w, home := newFolderWorld(t), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	suite.Must(t, saveTo(t, acquire(t, w.joinWith("~/state", "a"), "id"), "saved"))
	recordFile(t, filepath.Join(home, "state"), "id")
}

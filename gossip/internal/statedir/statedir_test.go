package statedir

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// sample is what testdata/format1 has. Neither may ever change: users have such folders.
var sample = Content{
	Node: coordinator.NodeState{Clock: 1798000000000000009, Others: []coordinator.FolderRef{{ID: "OTHERFOLDER", Host: "work-2"}}},
	Records: []coordinator.Record{{
		ID: "shop/report",
		Last: coordinator.LastLease{
			Node: "work-1#00000000000000aa", Won: 1798000000000000003, Stamp: 1798000000000000005, Survived: 1798000000000000004,
			Condition: highlander.Condition{Reason: highlander.ReasonFailed, Failures: 2, Failure: &highlander.Failure{
				Time: time.Date(2026, 12, 1, 2, 30, 5, 0, time.UTC), Tick: time.Date(2026, 12, 1, 2, 30, 0, 0, time.UTC),
				Since: time.Date(2026, 11, 30, 2, 30, 0, 0, time.UTC), Node: "work-1#00000000000000aa",
				Error: "exit status 3", ExitCode: 3, Output: "<no> \"rows\"\n", InRow: 2, Stuck: true,
			}},
		},
		Ends: []coordinator.End{
			{Node: "work-2#00000000000000bb", Won: 1798000000000000001, Time: 1798000000000000002, Reason: highlander.ReasonDied, Guessed: true},
		},
		ForgottenAt: 1798000000000000000,
		Checkpoint:  coordinator.Checkpoint{Token: 1798000000000000003, Seq: 7, Data: []byte("state")},
	}, {
		ID:          "shop/report\x00job",
		ForgottenAt: math.MaxInt64,
		Checkpoint:  coordinator.Checkpoint{Token: 1798000000000000003, Seq: 8, Data: []byte{0, 0xff}},
	}},
}

func copyOfSample(t *testing.T) string {
	path := t.TempDir()
	suite.Must(t, os.CopyFS(path, os.DirFS("testdata/format1")))
	return path
}

func open(t *testing.T, path string) (*Dir, Content) {
	t.Helper()
	d, c, err := Open(path, "shop", false)
	suite.Must(t, err)
	t.Cleanup(d.Close)
	return d, c
}

func hasSample(t *testing.T, path string) {
	t.Helper()
	if _, c := open(t, path); !reflect.DeepEqual(c, sample) {
		t.Errorf("the folder has\n%+v\nwant\n%+v", c, sample)
	}
}

func write(t *testing.T, d *Dir, w coordinator.Write) {
	t.Helper()
	if result := d.Write(t.Context(), w); len(result.Records) > 0 || result.Node != nil {
		t.Fatalf("the write has failed: %+v", result)
	}
}

func recordPath(path, id string) string { return filepath.Join(path, recordsName, fileName(id)) }

func TestFormat1Opens(t *testing.T) {
	path := copyOfSample(t)
	hasSample(t, path)
	for _, r := range sample.Records { // under another name, a dropped record would stay
		if _, err := os.Stat(recordPath(path, r.ID)); err != nil {
			t.Error(err)
		}
	}
}

func TestFolderKeepsWhatWasWrittenAndItsIdentity(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "folder")
	d, _ := open(t, path)
	write(t, d, coordinator.Write{Records: []coordinator.Record{{ID: "dropped"}, {ID: sample.Records[0].ID}}})
	write(t, d, coordinator.Write{Records: sample.Records, Dropped: []string{"dropped", "never written"}, Node: &sample.Node})
	d.Close()

	again, _ := open(t, path)
	id := d.IDs().Current()
	if other, _ := open(t, t.TempDir()); !again.IDs().Has(id) || other.IDs().Has(id) {
		t.Errorf("the folder was %q and is %q; another one is %q", d.IDs(), again.IDs(), other.IDs())
	}
	again.Close()
	hasSample(t, path)
}

func TestCopyIsAFolderOfItsOwn(t *testing.T) {
	a, _ := open(t, copyOfSample(t))
	b, _ := open(t, copyOfSample(t))
	const original = "6RCYAMWT7IOAJBEUVMQHVXUN25"
	if a.IDs().Has(b.IDs().Current()) || !a.IDs().Has(original) || !b.IDs().Has(original) {
		t.Errorf("the copies are %q and %q", a.IDs(), b.IDs())
	}
}

func TestFolderOpensOnAFullDisk(t *testing.T) {
	path := copyOfSample(t)
	suite.Must(t, os.Mkdir(filepath.Join(path, nodeName+tempSuffix), 0o700))
	hasSample(t, path)
}

func TestEachIDHasItsOwnFileInTheFolder(t *testing.T) {
	path := t.TempDir()
	d, _ := open(t, path)
	long := strings.Repeat("ä", 120)
	var w coordinator.Write
	for _, id := range []string{"a", "A", "a/b", "a_b", "../../up", ".", long, long + "x"} {
		w.Records = append(w.Records, coordinator.Record{ID: id})
	}
	write(t, d, w)
	d.Close()
	if _, c := open(t, path); len(c.Records) != len(w.Records) {
		t.Errorf("the folder has %+v", c.Records)
	}
}

func TestEveryChangeOfAFileIsNoticed(t *testing.T) {
	data, err := os.ReadFile(recordPath("testdata/format1", sample.Records[0].ID))
	suite.Must(t, err)
	data = bytes.TrimSpace(data)
	for i := range data {
		flipped := bytes.Clone(data)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{data[:i], flipped} {
			if _, err := decode(damaged); err == nil {
				t.Fatalf("this is accepted: %s", damaged)
			}
		}
	}
}

func TestRefusedFolderIsUnchanged(t *testing.T) {
	record := filepath.Join(recordsName, fileName(sample.Records[0].ID))
	for _, test := range []struct {
		name, cluster, file, text, want string
		setAside                        bool
	}{
		{name: "other cluster", cluster: "other", setAside: true, want: `it belongs to the cluster with the label "shop", not "other"`},
		{name: "newer format", cluster: "shop", setAside: true, file: record, text: `{"Format":2,"CRC32":"x"}`, want: record + " has format 2, and this release reads up to 1"},
		{name: "damaged record", cluster: "shop", file: record, want: record + " is damaged; restore or remove that file"},
		{name: "damaged node", cluster: "shop", file: nodeName, text: "{}", want: nodeName + " is damaged; restore or remove that file"},
	} {
		t.Run(test.name, func(t *testing.T) {
			path := copyOfSample(t)
			if test.file != "" {
				suite.Must(t, os.WriteFile(filepath.Join(path, test.file), []byte(test.text), 0o600))
			}
			if _, _, err := Open(path, test.cluster, test.setAside); err == nil || !strings.HasPrefix(err.Error(), "state folder "+path+": "+test.want) {
				t.Errorf("Open returns %v", err)
			}

			if test.file != "" {
				original, err := os.ReadFile(filepath.Join("testdata/format1", test.file))
				suite.Must(t, err)
				suite.Must(t, os.WriteFile(filepath.Join(path, test.file), original, 0o600))
			}
			hasSample(t, path)
		})
	}
}

func TestHugeFileIsRefusedAndKept(t *testing.T) {
	for _, name := range []string{nodeName, filepath.Join(recordsName, fileName(sample.Records[0].ID))} {
		path := copyOfSample(t)
		file := filepath.Join(path, name)
		suite.Must(t, os.Truncate(file, maxFileSize+1))
		for _, optional := range []bool{false, true} {
			if _, _, err := Open(path, "shop", optional); err == nil || !strings.HasSuffix(err.Error(), name+": it has 16777217 bytes; at most 16777216 are allowed") {
				t.Errorf("Open returns %v", err)
			}
		}
		if info, err := os.Stat(file); err != nil || info.Size() != maxFileSize+1 {
			t.Errorf("%s has changed: %v, %v", name, info, err)
		}
	}
}

func TestFileThatOpenWouldRefuseIsNotWritten(t *testing.T) {
	path := copyOfSample(t)
	d, _ := open(t, path)
	huge := coordinator.Record{ID: sample.Records[0].ID, Last: coordinator.LastLease{Node: strings.Repeat("x", maxFileSize)}}
	if result := d.Write(t.Context(), coordinator.Write{Records: []coordinator.Record{huge}}); result.Records[huge.ID] == nil {
		t.Error("the write has succeeded")
	}
	d.Close()
	hasSample(t, path)
}

func TestFolderInUseIsRefused(t *testing.T) {
	path := copyOfSample(t)
	d, _ := open(t, path)
	for range 2 { // a refusal must not unlock it
		if _, _, err := Open(path, "shop", true); !errors.As(err, new(*Locked)) {
			t.Errorf("Open returns %v", err)
		}
	}
	d.Close()
	hasSample(t, path)
}

// openLocked opens a folder twice, and returns the first Dir and the result of the second attempt.
func openLocked(t *testing.T, path string) (*Dir, *Locked) {
	d, _ := open(t, path)
	_, _, err := Open(path, "shop", false)
	locked, ok := errors.AsType[*Locked](err)
	if !ok {
		t.Fatalf("Open returns %v", err)
	}
	return d, locked
}

func TestLockedFolderShowsTheSavesOfItsOwner(t *testing.T) {
	d, locked := openLocked(t, t.TempDir())
	d.Write(t.Context(), coordinator.Write{Records: []coordinator.Record{{ID: "id", Checkpoint: coordinator.Checkpoint{Token: 5, Seq: 5}}}})
	for v, want := range map[coordinator.Version]bool{
		{RecordID: "id", Token: 5, Seq: 5}:    true,
		{RecordID: "id", Token: 4, Seq: 6}:    true,
		{RecordID: "id", Token: 5, Seq: 6}:    false,
		{RecordID: "id", Token: 6, Seq: 1}:    false,
		{RecordID: "other", Token: 1, Seq: 1}: false,
	} {
		if got := locked.Includes(v); got != want {
			t.Errorf("Includes(%+v) is %t", v, got)
		}
	}
}

// If Open created the directory, a deploy could not put its symbolic link back.
func TestLockedFolderIsNotCreatedWhileItsPathIsMissing(t *testing.T) {
	current := filepath.Join(t.TempDir(), "current")
	d, locked := openLocked(t, filepath.Join(current, "state"))
	d.Close()
	suite.Must(t, os.RemoveAll(current))
	if _, _, err := locked.Open(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Open returns %v", err)
	}
	if _, err := os.Lstat(current); err == nil {
		t.Error("the directory was created")
	}
}

func TestDamagedFilesAreSetAside(t *testing.T) {
	path := copyOfSample(t)
	damaged := []string{filepath.Join(path, nodeName), recordPath(path, sample.Records[0].ID)}
	for _, file := range damaged {
		suite.Must(t, os.Truncate(file, 30))
	}
	d, c, err := Open(path, "shop", true)
	suite.Must(t, err)
	d.Close()
	if !reflect.DeepEqual(c.Records, sample.Records[1:]) || !slices.Equal(c.SetAside, []string{damaged[0] + ".damaged", damaged[1] + ".damaged"}) {
		t.Errorf("the folder has %+v", c)
	}
	if _, c := open(t, path); len(c.Records) != 1 {
		t.Errorf("the next time, the folder has %+v", c)
	}
}

func TestHalfWrittenFileIsRemoved(t *testing.T) {
	path := copyOfSample(t)
	temp := recordPath(path, sample.Records[0].ID) + tempSuffix
	suite.Must(t, os.WriteFile(temp, []byte(`{"Format":1,`), 0o600))
	hasSample(t, path)
	if _, err := os.Stat(temp); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file is still there: %v", err)
	}
}

// The state of the node could say that the folder is the newest one.
func TestFailedWriteKeepsTheOldRecordAndTheOldStateOfTheNode(t *testing.T) {
	path := copyOfSample(t)
	d, _ := open(t, path)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	id := sample.Records[0].ID
	result := d.Write(ctx, coordinator.Write{Records: []coordinator.Record{{ID: id}}, Node: new(coordinator.NodeState)})
	if result.Records[id] == nil {
		t.Errorf("the result is %+v", result)
	}
	d.Close()
	hasSample(t, path)
}

func TestFailedWriteRemovesOnlyAnOutdatedCheckpointOfAnOptionalFolder(t *testing.T) {
	id, stored := sample.Records[0].ID, sample.Records[0].Checkpoint
	newer := coordinator.Checkpoint{Token: stored.Token + 1, Data: []byte("newer")}
	for name, test := range map[string]struct {
		optional   bool
		checkpoint coordinator.Checkpoint
		want       []coordinator.Record
	}{
		"required folder": {false, newer, sample.Records},
		"new checkpoint":  {true, newer, sample.Records[1:]},
		"new history":     {true, stored, sample.Records},
	} {
		path := copyOfSample(t)
		d, _, err := Open(path, "shop", test.optional)
		suite.Must(t, err)
		suite.Must(t, os.Mkdir(recordPath(path, id)+tempSuffix, 0o700))
		result := d.Write(t.Context(), coordinator.Write{Records: []coordinator.Record{{ID: id, Checkpoint: test.checkpoint}}})
		d.Close()
		if _, c := open(t, path); result.Records[id] == nil || !reflect.DeepEqual(c.Records, test.want) {
			t.Errorf("%s: the result is %+v, and the folder has %+v", name, result, c.Records)
		}
	}
}

package statedir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// markedNodeFile is the node's file of a folder with a mark, as release 0.5 writes it, and markedNode is
// its content. Neither may ever change: users have such folders.
const markedNodeFile = "testdata/format1-mark.json"

var markedNode = coordinator.NodeState{
	Clock: 1798000000000000009,
	Others: []coordinator.FolderRef{
		{ID: "OTHERFOLDER", Host: "work-2", Path: "/var/lib/shop/highlander-shop", Addr: "10.0.0.2:7947", HostID: "10.0.0.2"},
	},
	Synced: coordinator.SyncMark{At: 1798000000000000008, Checkpoints: 2, Quorum: 3},
}

func TestMarkOfRelease05IsRead(t *testing.T) {
	data, err := os.ReadFile(markedNodeFile)
	suite.Must(t, err)
	path := copyOfSample(t)
	suite.Must(t, os.WriteFile(filepath.Join(path, nodeName), data, 0o600))

	if _, c := open(t, path); !reflect.DeepEqual(c.Node, markedNode) {
		t.Errorf("the folder has\n%+v\nwant\n%+v", c.Node, markedNode)
	}
}

// After a rollback, the last release has to find the mark.
func TestMarkKeepsItsFieldNames(t *testing.T) {
	path := t.TempDir()
	d, _ := open(t, path)
	write(t, d, coordinator.Write{Node: &markedNode})

	if got, want := readMarkFields(t, filepath.Join(path, nodeName)), readMarkFields(t, markedNodeFile); !reflect.DeepEqual(got, want) {
		t.Errorf("the file has\n%+v\nwant\n%+v", got, want)
	}
}

// markFields has the fields that the last release reads from a node's file, except the folder's random IDs
// and the checksum.
type markFields struct {
	Format  int
	Content struct {
		Cluster string
		Node    struct {
			Clock  int64
			Others []struct{ ID, Host, Path, Addr, HostID string }
			Synced struct{ At, Checkpoints, Quorum int64 }
		}
	}
}

func readMarkFields(t *testing.T, path string) (file markFields) {
	t.Helper()
	data, err := os.ReadFile(path)
	suite.Must(t, err)
	suite.Must(t, json.Unmarshal(data, &file))
	return file
}

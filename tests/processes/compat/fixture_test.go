//go:build unix

package compat

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/store/storetest"
	"highlander/tests/tools/memnet"
)

// fixture is what the programs of one release have stored. [TestRecordFixture] records it, and zcat shows it.
// Never record a fixture again: it stands for the data in users' clusters.
type fixture struct {
	Server   *snapshot
	Folder   *snapshot       `json:",omitempty"` // since 0.4
	Messages *messagesFolder `json:",omitempty"` // since 0.4
}

// snapshot is the data of one cluster, together with what the release has reported about that data.
type snapshot struct {
	Time time.Time         // when the last node had ended
	Data map[string]string // the records of a server by key, or the files of a state folder by path

	Token    uint64                     // of the id "worker"
	LastTick time.Time                  `json:",omitzero"`  // the last one that the job "ticking" has run
	Jobs     map[string]json.RawMessage `json:",omitempty"` // from "cron list --json", by id
	Failure  listedFailure              `json:",omitzero"`  // of the job "failing", from "status --json"
}

// messagesFolder is the state folder of a node that has reported a failed run.
type messagesFolder struct {
	Files     map[string]string
	Variables string // the messageVariables of the report
}

func (r *release) fixturePath() string { return filepath.Join("testdata", "stored", r.name+".json.gz") }

func (r *release) fixture(t *testing.T) (f fixture) {
	t.Helper()
	file, err := os.Open(r.fixturePath())
	must(t, err)
	defer func() { _ = file.Close() }()
	text, err := gzip.NewReader(file)
	must(t, err)
	must(t, json.NewDecoder(text).Decode(&f))
	return f
}

// writeFixture fails if the release already has a fixture.
func (r *release) writeFixture(t *testing.T, f fixture) {
	t.Helper()
	file, err := os.OpenFile(r.fixturePath(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	must(t, err)
	text := gzip.NewWriter(file)
	encoder := json.NewEncoder(text)
	encoder.SetIndent("", "\t")
	must(t, errors.Join(encoder.Encode(f), text.Close(), file.Close()))
}

// storedCluster is a snapshot on which this checkout can start a node.
type storedCluster struct {
	*snapshot
	isFolder bool
}

// forEachSnapshot runs a test in a synctest bubble, for the server and the state folder of each release since first.
func forEachSnapshot(t *testing.T, first *release, test func(*testing.T, storedCluster)) {
	for _, r := range publishedSince(first) {
		f := r.fixture(t)
		clusters := map[string]storedCluster{"server": {snapshot: f.Server}}
		if r.atLeast(v04) {
			clusters["folder"] = storedCluster{snapshot: f.Folder, isFolder: true}
		}
		for name, c := range clusters {
			t.Run(r.name+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(t, c) })
			})
		}
	}
}

// upgrade advances the clock of the bubble to a minute after the snapshot, and opens a node.
func (c storedCluster) upgrade(t *testing.T) highlander.Cluster {
	t.Helper()
	time.Sleep(time.Until(c.Time.Add(time.Minute)))
	return c.open(t)
}

// open opens the only node of a cluster that has a copy of the data.
func (c storedCluster) open(t *testing.T) highlander.Cluster {
	t.Helper()
	if !c.isFolder {
		server := storetest.NewServer()
		server.Edit(func(values map[string]string) { maps.Copy(values, c.Data) })
		return openNodeInBubble(t, server)
	}

	const addr = "10.0.0.1:7946"
	port := memnet.New(time.Millisecond).Listen(netip.MustParseAddrPort(addr))
	node, err := gossip.Join(context.WithoutCancel(t.Context()), gossip.Config{
		Name: "a", Bind: addr, Expect: 1, State: writeFolder(t, c.Data), Logger: suite.Logger(),
		Port: hooks.NewPort(port, port, port.Dial).(*gossip.Port),
	})
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

// writeFolder returns a new directory with the given files.
func writeFolder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	return dir
}

//go:build unix

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"syscall"
	"testing"

	"highlander"
	"highlander/internal/test/servers"
)

// migration replaces the only node of a cluster with a node of another release, which has to
// continue from the data of the first.
type migration struct {
	t        *testing.T
	from, to *release

	// The cluster URLs of the two nodes, which are named "from" and "to". A command can use the
	// URL of any node that runs.
	fromURL, toURL string
	embedded       bool
}

// migrationKinds has one server, since all servers store the same records.
var migrationKinds = []string{"embedded", "redis"}

// forEachMigration runs a test for the upgrade from the latest release and for the rollback to it, on a server and
// embedded.
func forEachMigration(t *testing.T, test func(*testing.T, *migration)) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		for _, kind := range migrationKinds {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				test(t, newMigration(t, kind, from, to))
			})
		}
	})
}

// forEachUpgrade is forEachMigration without the rollbacks, for tests that call [migration.back].
func forEachUpgrade(t *testing.T, test func(*testing.T, *migration)) {
	forEachPublished(t, func(t *testing.T, old *release) {
		for _, kind := range migrationKinds {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				test(t, newMigration(t, kind, old, current))
			})
		}
	})
}

func newMigration(t *testing.T, kind string, from, to *release) *migration {
	m := &migration{t: t, from: from, to: to, embedded: kind == "embedded"}
	if m.embedded {
		// With this patience, a busy machine does not split the cluster and its data.
		m.fromURL = "gossip://" + servers.FreeAddr() + "?patience=1m&expect=1"
	} else {
		m.fromURL = startCluster(t, kind)[0]
	}
	m.fromURL = withName(m.fromURL, "from")
	m.toURL = m.successorURL("to")
	return m
}

// back returns the migration that follows m: a node of the first release, named "back", replaces
// the second node.
func (m *migration) back() *migration {
	back := &migration{t: m.t, from: m.to, to: m.from, fromURL: m.toURL, embedded: m.embedded}
	back.toURL = back.successorURL("back")
	return back
}

// successorURL returns the URL of a new node in the cluster of the first one.
func (m *migration) successorURL(name string) string {
	u, err := url.Parse(m.fromURL)
	must(m.t, err)
	query := u.Query()
	query.Set("name", name)
	if m.embedded {
		query.Set("join", u.Host)
		query.Set("expect", "2")
		u.Host = servers.FreeAddr()
	}
	u.RawQuery = query.Encode()
	return u.String()
}

// replace ends the first node with a signal, and returns the second, which start starts. On a
// server the two never run together, so the second has only the stored data. An embedded cluster
// has its data in memory, so there the second node joins first.
func (m *migration) replace(first *process, signal syscall.Signal, start func() *process) *process {
	m.t.Helper()
	if !m.embedded {
		first.stop(m.t, signal)
		return start()
	}

	second := start()
	eventually(m.t, "the second node waits for every id", m.checkStandby)
	first.stop(m.t, signal)
	return second
}

// replaceWithProgram stops the first node gracefully, and runs testdata/node as the second.
func (m *migration) replaceWithProgram(first *process, modeAndArgument ...string) *process {
	m.t.Helper()
	return m.replace(first, syscall.SIGTERM, func() *process { return m.to.startProgram(m.t, m.toURL, modeAndArgument...) })
}

func (m *migration) checkStandby() error {
	text, err := m.from.run(m.t, "status", "--json", "--cluster", m.fromURL)
	if err != nil {
		return err
	}
	var status struct{ Holders []highlander.Holder }
	if err := json.Unmarshal([]byte(text), &status); err != nil {
		return err
	}

	if len(status.Holders) == 0 {
		return errors.New("no id has a holder")
	}
	for _, holder := range status.Holders {
		// The jobs of a named crontab have no standby: they follow the holder of the name.
		if holder.Next == "" && !strings.HasPrefix(holder.ID, crontabName+"/") {
			return fmt.Errorf("%s has no standby", holder.ID)
		}
	}
	return nil
}

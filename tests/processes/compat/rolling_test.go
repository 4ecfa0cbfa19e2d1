//go:build unix

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// Three nodes are upgraded one by one and rolled back again. While the cluster is mixed, the
// child visits every node, and holders of both releases are stopped and killed.
func TestRollingUpgradeAndRollback(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		for _, kind := range append([]string{"embedded"}, servers.Kinds...) {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				d := &deployment{t: t, urls: startCluster(t, kind), dir: t.TempDir(), releases: [2]*release{old, current}}

				d.startAll(old)
				d.roll(current)
				d.roll(old)

				// Each release also carries on from what the other has left, with no node in between.
				for _, r := range []*release{current, old} {
					d.stopAll()
					d.startAll(r)
				}
				d.stopAll()
				checkStarts(t, d.dir, d.releases)
			})
		}
	})
}

// After a full stop, this checkout starts on the tables, keys and objects that a release has created on each server.
// The fixtures have only the records in them. In CI, TestRollingUpgradeAndRollback covers the latest release.
func TestStoredTokensCarryOver(t *testing.T) {
	suite.NeedSoak(t)
	forEachStored(t, v01, func(t *testing.T, old *release) {
		for _, kind := range servers.Kinds {
			if kind == "mysql" && old == v01 {
				continue
			}
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				d := &deployment{t: t, urls: startCluster(t, kind), dir: t.TempDir(), releases: [2]*release{old, current}}
				for _, r := range []*release{old, current, current} {
					d.startAll(r)
					d.stopAll()
				}
				checkStarts(t, d.dir, [2]*release{current, current}) // there is no roll-back
			})
		}
	})
}

// deployment is three replicas of "highlander run".
type deployment struct {
	t        *testing.T
	urls     clusterURLs
	dir      string // shared by the children
	releases [2]*release

	replicas [3]replica
	started  int // counts the replicas so far, for their names
}

type replica struct {
	*process
	name string // begins with the name of its release
}

func (d *deployment) start(i int, r *release) {
	d.started++
	name := fmt.Sprintf("%s-%d", r.name, d.started)
	d.replicas[i] = replica{r.startNode(d.t, withName(d.urls[i], name), d.dir), name}
}

func (d *deployment) startAll(r *release) {
	for i := range d.replicas {
		d.start(i, r)
	}
	d.awaitMembers()
	d.awaitChildOn(0, 1, 2)
}

func (d *deployment) stopAll() {
	for _, r := range d.replicas {
		r.stop(d.t, syscall.SIGTERM)
	}
}

// roll replaces each replica while it runs the child. The second one is killed.
func (d *deployment) roll(to *release) {
	for i, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGTERM} {
		next, last := (i+1)%3, (i+2)%3
		for _, visited := range []int{last, next, i} {
			d.moveTo(visited)
		}

		d.replicas[i].stop(d.t, signal)
		d.awaitChildOn(next, last)
		d.start(i, to)
		d.awaitMembers()
	}
}

// moveTo moves the child to a replica. The releases take turns in asking for it.
func (d *deployment) moveTo(i int) {
	d.t.Helper()
	asker, to := d.releases[i%2], d.replicas[i].name
	eventually(d.t, asker.name+" moves the child to "+to, func() error {
		// This fails while a new node is a member but does not wait for the id yet.
		if _, err := asker.run(d.t, "move", jobID, "--to", to, "--cluster", d.urls[i]); err != nil {
			return err
		}
		return d.childIsOn(i)
	})
}

func (d *deployment) awaitChildOn(replicas ...int) {
	d.t.Helper()
	eventually(d.t, "a take-over", func() error { return d.childIsOn(replicas...) })
}

// childIsOn checks that the latest child was started by one of some replicas.
func (d *deployment) childIsOn(replicas ...int) error {
	var names []string
	for _, i := range replicas {
		names = append(names, d.replicas[i].name)
	}
	return childIsOn(d.t, d.dir, names...)
}

// childIsOn checks that the latest child in a directory was started by one of the named nodes.
func childIsOn(t *testing.T, dir string, names ...string) error {
	starts := readStarts(t, dir)
	if len(starts) == 0 {
		return errors.New("no child has started")
	}
	if latest := starts[len(starts)-1]; !slices.Contains(names, latest.name) {
		return fmt.Errorf("the latest child started on %s", latest.name)
	}
	return nil
}

// awaitMembers waits until the status command of each release lists all replicas.
func (d *deployment) awaitMembers() {
	d.t.Helper()
	var want []string
	for _, r := range d.replicas {
		want = append(want, r.name)
	}
	for _, r := range d.releases {
		eventually(d.t, "members in the status of "+r.name, func() error {
			text, err := r.run(d.t, "status", "--json", "--cluster", d.urls[0])
			if err != nil {
				return err
			}
			var status struct{ Members []highlander.Member }
			if err := json.Unmarshal([]byte(text), &status); err != nil {
				return err
			}
			var got []string
			for _, m := range status.Members {
				name, _, _ := strings.Cut(m.Node, "#")
				got = append(got, name)
			}
			return containsAll(got, want)
		})
	}
}

// checkStarts checks that no children overlapped, that each take-over raised the token, and that each of
// two releases has taken over from the other.
func checkStarts(t *testing.T, dir string, releases [2]*release) {
	starts := readStarts(t, dir)
	var takeOvers []string
	for i, s := range starts {
		if !s.alone {
			t.Errorf("the child on %s started beside another one", s.name)
		}
		if i == 0 {
			continue
		}
		// A child that is restarted on the same node may keep its token.
		before := starts[i-1]
		if s.token < before.token || s.token == before.token && s.name != before.name {
			t.Errorf("token %d on %s follows %d on %s", s.token, s.name, before.token, before.name)
		}
		from, _, _ := strings.Cut(before.name, "-")
		to, _, _ := strings.Cut(s.name, "-")
		takeOvers = append(takeOvers, from+" to "+to)
	}
	a, b := releases[0].name, releases[1].name
	must(t, containsAll(takeOvers, []string{a + " to " + b, b + " to " + a}))
	t.Logf("%d children", len(starts))
}

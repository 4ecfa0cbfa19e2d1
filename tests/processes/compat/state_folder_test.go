//go:build unix

package compat

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// loneURL returns the URL of an embedded node that starts a cluster by itself.
func loneURL(name string) string { return withName("gossip://"+servers.FreeAddr()+"?expect=1", name) }

func withState(clusterURL, dir string) string { return clusterURL + "&state=" + url.QueryEscape(dir) }

// Each node is killed before the next one starts, so only the folder has the checkpoint.
func TestStateFolderKeepsCheckpoints(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		for _, mode := range []string{"checkpoint", "job-checkpoint"} {
			dir, saved := t.TempDir(), ""
			for _, r := range []*release{old, current, old} {
				next := saved + "00ff"
				node := r.startProgram(t, withState(loneURL(r.name), dir), mode, next)
				checkLoadsAndSaves(t, node, saved)
				node.stop(t, syscall.SIGKILL)
				saved = next
			}
		}
	})
}

// As under systemd, the releases have to derive the same folder from $STATE_DIRECTORY.
func TestStateFolderKeepsAJob(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		variable := "STATE_DIRECTORY=" + t.TempDir()
		start := func(r *release, name string) (*process, string) {
			cluster := loneURL(name)
			node := r.startWith(t, variable, "cron", "--id", jobID, "--cluster", cluster, "--schedule", leapDay, "--", "sh", "-c", "echo disk full; exit 7")
			r.awaitJob(t, cluster, "the job has a holder", func(j listedJob) bool { return j.isOn(name) })
			return node, cluster
		}

		first, cluster := start(from, "from")
		from.request(t, cluster, "pause")
		from.request(t, cluster, "trigger")
		job := from.awaitJob(t, cluster, "the run fails", func(j listedJob) bool { return j.Counts.Failed == 1 })
		failure := from.awaitFailure(t, cluster, "from")
		holder := from.awaitStatus(t, cluster, "the holder", func(s listedStatus) bool { return s.isOn("from") }).Holders[0]
		first.stop(t, syscall.SIGTERM)

		_, cluster = start(to, "to")
		if got := to.awaitJob(t, cluster, "the job", func(listedJob) bool { return true }); !reflect.DeepEqual(got.Status, job.Status) {
			t.Fatalf("the job was\n%+v\nand is now\n%+v", job, got)
		}
		if got := to.awaitFailure(t, cluster, "from"); got != failure {
			t.Errorf("the last failure was\n%+v\nand is now\n%+v", failure, got)
		}
		status := to.awaitStatus(t, cluster, "the holder", func(s listedStatus) bool { return s.isOn("to") })
		isTheStop := func(e listedEnd) bool { return e.Node == holder.Node && e.Reason == "stopped" }
		if history := status.IDs[0].History; !slices.ContainsFunc(history, isTheStop) {
			t.Errorf("the history %+v lacks the stop of %s", history, holder.Node)
		}
		if token := status.Holders[0].Token; token <= holder.Token {
			t.Errorf("token %d follows %d", token, holder.Token)
		}
	})
}

// Two hosts restart with the other release. The host that stopped first returns first, and has to
// learn from its folder that another folder may be newer.
func TestNewerStateFolderIsAwaited(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m := newMigration(t, "embedded", from, from)
		older, newer := withState(m.fromURL, t.TempDir()), withState(m.toURL, t.TempDir())
		first := from.startProgram(t, older, "checkpoint", "01")
		checkLoadsAndSaves(t, first, "")
		second := m.replace(first, syscall.SIGTERM, func() *process { return from.startProgram(t, newer, "checkpoint", "02") })
		checkLoadsAndSaves(t, second, "01")
		second.stop(t, syscall.SIGTERM)

		to.binary(t) // a build must not use up the time for which the node waits
		first = to.startProgram(t, older, "checkpoint", "03")
		waiting := to.awaitStatus(t, older, "checkpoints wait", func(s listedStatus) bool {
			return s.isOn("from") && s.hasFields("pause.cause string", "pause.until string", "pause.checkpoints_only bool")
		})
		to.startProgram(t, newer, "checkpoint", "04")
		checkLoadsAndSaves(t, first, "02")
		if time.Now().After(waiting.Pause.Until) {
			t.Error("the wait has expired: the return of the newer folder did not end it")
		}
	})
}

// Three hosts lose power, and two return, one of them with the other release. The marks in their folders
// prove that they have every save, so they do not wait for the third.
func TestQuorumOfMarkedFoldersResumes(t *testing.T) {
	const folderWait = 30 * time.Second

	forEachDirection(t, func(t *testing.T, from, to *release) {
		to.program(t) // the build must not count as a wait
		_, urls := quorumURLs(t)
		nodes := from.startPrograms(t, urls, "01")
		awaitFirstReport(t, nodes, "saved")
		for _, cluster := range urls[:2] {
			eventually(t, "the mark of a folder", func() error { return checkFolderIsMarked(cluster) })
		}
		for _, node := range nodes { // so that no node outlives another for long
			node.freeze(t)
		}
		for _, node := range nodes {
			node.stop(t, syscall.SIGKILL)
		}

		restart := time.Now()
		nodes = []*process{to.startProgram(t, urls[0], "checkpoint", "01"), from.startProgram(t, urls[1], "checkpoint", "01")}
		if got := awaitFirstReport(t, nodes, "loaded"); got != "01" {
			t.Errorf("loaded %q, want 01", got)
		}
		if waited := time.Since(restart); waited >= folderWait {
			t.Errorf("the nodes have waited %v for the third folder", waited)
		}
	})
}

// checkFolderIsMarked checks that the folder of testdata/node lists two other folders, and has a mark
// for one checkpoint and a quorum of two. No command shows that.
func checkFolderIsMarked(cluster string) error {
	u, err := url.Parse(cluster)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(u.Query().Get("state"), "highlander-node", "highlander.json"))
	if err != nil {
		return err
	}

	var file struct {
		Content struct {
			Node struct {
				Others []struct{}
				Synced struct{ Checkpoints, Quorum int }
			}
		}
	}
	if err := json.Unmarshal(text, &file); err != nil {
		return err
	}
	if node := file.Content.Node; len(node.Others) != 2 || node.Synced.Checkpoints != 1 || node.Synced.Quorum != 2 {
		return fmt.Errorf("the folder has %s", text)
	}
	return nil
}

// The second node has a damaged file, and a quorum that the coordinator lacks.
func TestWarningsOfTheOtherReleaseAreShown(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m, dir, state := newMigration(t, "embedded", from, to), t.TempDir(), t.TempDir()
		must(t, os.WriteFile(filepath.Join(state, "highlander.json.damaged"), nil, 0o600))
		from.startNode(t, m.fromURL, dir)
		from.awaitStatus(t, m.fromURL, "a holder", func(s listedStatus) bool { return s.isOn("from") })
		to.startNode(t, withState(m.toURL, state)+"&quorum=2", dir)

		for _, r := range []*release{from, to} {
			r.awaitStatus(t, m.fromURL, "the warnings", func(s listedStatus) bool {
				return s.hasProblem("bad state folder") && s.hasProblem("unsafe quorum") &&
					s.hasFields("members.warnings.folder string", "members.warnings.quorum string")
			})
		}
	})
}

//go:build unix

package compat

import (
	"errors"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

// quorumURLs returns the URLs of three hosts with a quorum and state folders, without and with ports.
func quorumURLs(t *testing.T) (plain, shared clusterURLs) {
	if runtime.GOOS != "linux" {
		t.Skip("each host needs a loopback address of its own")
	}
	for i, url := range startEmbedded(t) {
		plain[i] = withState(strings.Replace(url, "expect=2", "quorum=2", 1), t.TempDir())
		shared[i] = plain[i] + "&ports=8"
	}
	return plain, shared
}

// There are two deploys: first the upgrade, and then the parameter. Workers
// carry the checkpoint of their id along without saving it.
func TestClusterWithAQuorumIsRolledToSharedPorts(t *testing.T) {
	suite.NeedSoak(t) // the latest release has shared ports, and CI runs the next test with it
	forEachPublished(t, func(t *testing.T, old *release) {
		plain, shared := quorumURLs(t)
		saveWithQuorum(t, old, plain, "01")

		d := &deployment{t: t, urls: plain, dir: t.TempDir(), releases: [2]*release{old, current}}
		d.startAll(old)
		d.roll(current)
		checkStarts(t, d.dir, d.releases)

		d.urls, d.releases = shared, [2]*release{current, current}
		d.roll(current)
		d.stopAll()
		d.startAll(current) // from the folders alone

		checkNeighborLoads(t, current, shared[0], "01")
		d.stopAll()
		checkStarts(t, d.dir, d.releases)
	})
}

// This checkout starts from the subfolders that a published release has left, and is then rolled back.
func TestClusterWithSharedPortsIsUpgradedAndRolledBack(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		plain, shared := quorumURLs(t)
		saveWithQuorum(t, old, plain, "01")

		d := &deployment{t: t, urls: shared, dir: t.TempDir(), releases: [2]*release{old, current}}
		d.startAll(old) // it moves the records into its subfolders
		d.stopAll()
		d.startAll(current)
		checkNeighborLoads(t, old, shared[0], "01") // before the old release can open its subfolders again

		d.roll(old)
		checkNeighborLoads(t, current, shared[0], "02")
		d.stopAll()
		checkStarts(t, d.dir, d.releases)
	})
}

// Two nodes of a host remain when the other host is gone. They are no quorum.
func TestSiblingsOfTwoReleasesCountAsOneHost(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		_, urls := quorumURLs(t)
		dir := t.TempDir()
		from.startNode(t, withName(urls[0], "from"), dir)
		otherHost := from.startNode(t, withName(urls[1], "other"), dir)
		from.awaitStatus(t, urls[0], "a holder and a standby", listedStatus.hasStandby)
		to.startNode(t, withName(withoutState(urls[0]), "to"), dir)
		eventually(t, "the move to the sibling", func() error {
			_, err := from.run(t, "move", jobID, "--to", "to", "--cluster", urls[0])
			return err
		})
		for _, r := range []*release{from, to} {
			r.awaitStatus(t, urls[0], "two hosts are counted", func(s listedStatus) bool { return len(s.Members) == 3 && s.hasProblem("no spare host") })
		}

		otherHost.stop(t, syscall.SIGKILL)
		for _, r := range []*release{from, to} {
			r.awaitStatus(t, urls[0], "the quorum is lost", func(s listedStatus) bool {
				return len(s.Members) == 2 && len(s.Holders) == 0 && s.hasFields("pause.cause string")
			})
		}
	})
}

// withoutState returns a URL with ports from quorumURLs, without its state folder.
func withoutState(url string) string {
	url, _, _ = strings.Cut(url, "&state=")
	return url + "&ports=8"
}

// checkNeighborLoads moves the id to a second process of a host, and checks what that process loads. It
// has no state folder, so the checkpoint must come from the cluster. It saves "02", and is stopped.
func checkNeighborLoads(t *testing.T, r *release, url, want string) {
	t.Helper()
	neighbor := r.startProgram(t, withName(withoutState(url), "neighbor"), "checkpoint", "02")
	eventually(t, "the move to the neighbor", func() error {
		_, err := r.run(t, "move", jobID, "--to", "neighbor", "--cluster", url)
		return err
	})
	checkLoadsAndSaves(t, neighbor, want)
	neighbor.stop(t, syscall.SIGTERM)
}

// saveWithQuorum leaves a checkpoint in the folders of a new cluster.
func saveWithQuorum(t *testing.T, r *release, urls clusterURLs, data string) {
	nodes := r.startPrograms(t, urls, data)
	awaitFirstReport(t, nodes, "saved")
	for _, node := range nodes {
		node.stop(t, syscall.SIGTERM)
	}
}

// startPrograms starts a node for each URL. The holder saves data as its checkpoint.
func (r *release) startPrograms(t *testing.T, urls clusterURLs, data string) (nodes []*process) {
	for _, url := range urls {
		nodes = append(nodes, r.startProgram(t, url, "checkpoint", data))
	}
	return nodes
}

// awaitFirstReport waits until any of the nodes has a report with a keyword, and returns that node's first.
func awaitFirstReport(t *testing.T, nodes []*process, keyword string) (report string) {
	t.Helper()
	eventually(t, "a line with "+keyword, func() error {
		for _, node := range nodes {
			if reports := node.reports(t, keyword); len(reports) > 0 {
				report = reports[0]
				return nil
			}
		}
		return errors.New("no node has written one")
	})
	return report
}

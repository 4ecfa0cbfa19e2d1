//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

var idRemedy = regexp.MustCompile(`above line (\d+), write: (.*)`)

// acceptedCrontab returns a crontab that the release runs with the given flags. Since 0.11, that is a
// copy of file with the id comments that its refusal asks for.
func (r *release) acceptedCrontab(t *testing.T, file string, flags ...string) string {
	t.Helper()
	if !r.atLeast(v11) {
		return file
	}
	_, refusal := r.run(t, append([]string{"cron", "next", "--file", file}, flags...)...)
	if refusal == nil {
		return file
	}

	text, err := os.ReadFile(file)
	must(t, err)
	lines := strings.Split(string(text), "\n")
	for _, remedy := range idRemedy.FindAllStringSubmatch(refusal.Error(), -1) {
		number, err := strconv.Atoi(remedy[1])
		must(t, err)
		lines[number-1] = remedy[2] + "\n" + lines[number-1]
	}

	commented := filepath.Join(t.TempDir(), file) // the path may say that the file has a user column
	must(t, os.MkdirAll(filepath.Dir(commented), 0o700))
	must(t, os.WriteFile(commented, []byte(strings.Join(lines, "\n")), 0o600))
	return commented
}

func TestBothReleasesShareTheClusterOfThisMachine(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		binaries := map[*release]string{from: from.binary(t), to: to.binary(t)} // a build may need the network
		suite.IsolateNetwork(t)
		start := func(r *release) *process {
			return r.startBinary(t, binaries[r], "run", "--id", jobID, "--cluster", "gossip://", "--", "sh", "-c", "echo works $((6*7)); exec sleep 1000")
		}

		holder := start(from)
		holder.awaitText(t, "works 42")
		standby := start(to)
		standby.awaitText(t, "another node holds the id")
		holder.stop(t, syscall.SIGTERM)
		standby.awaitText(t, "works 42")
	})
}

func TestQuorumOfZeroIsNoQuorum(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--id", jobID, "--cluster", url, "--schedule", leapDay, "--", "true")
		}
		addr := servers.FreeAddr()
		holder := start(from, "gossip://"+addr+"?expect=1&patience=1m")
		holder.awaitText(t, "lease acquired")
		standby := start(to, "gossip://"+servers.FreeAddr()+"?expect=2&quorum=0&join="+addr)
		standby.awaitText(t, "joined the cluster")
		holder.stop(t, syscall.SIGTERM)
		standby.awaitText(t, "lease acquired")
	})
}

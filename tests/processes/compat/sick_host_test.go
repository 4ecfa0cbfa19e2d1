//go:build unix

package compat

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// A node blames itself for an outage only if it reads that another session stayed steady meanwhile. In this
// test, the only other session belongs to a node of the other release.
func TestOtherReleaseWitnessesASickHost(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		servers.Need(t, "redis-cli")
		url, dir := servers.StartKind(t, "redis"), t.TempDir()
		sick := from.startNode(t, withName(url, "from")+"&ttl=4s", dir)
		to.startNode(t, withName(url, "to")+"&ttl=6s", dir)

		interrupt := func() {
			eventually(t, "the child moves to the sick host", func() error {
				_, _ = to.run(t, "move", jobID, "--to", "from", "--cluster", url) // it may be there already
				return childIsOn(t, dir, "from")
			})
			eventually(t, "a steady witness", func() error { return checkIsSteady(url, "to") })
			must(t, sick.cmd.Process.Signal(syscall.SIGSTOP))
			defer func() { must(t, sick.cmd.Process.Signal(syscall.SIGCONT)) }()
			eventually(t, "a take-over", func() error { return childIsOn(t, dir, "to") })
		}

		// Two outages are enough, unless a busy machine delays the renewals of the witness.
		for outages := 1; ; outages++ {
			interrupt()
			to.awaitStatus(t, url, "the sick host returns", func(s listedStatus) bool { return s.isOn("to") && s.hasStandby() })
			if outages >= 2 && heirGoesLastWithin(t, url, 10*time.Second) {
				break
			}
			if outages == 4 {
				t.Fatal("the sick host does not go last")
			}
			time.Sleep(3 * time.Second) // outages that are closer together count as one
		}
		for _, r := range []*release{from, to} {
			r.awaitStatus(t, url, "the interruptions", func(s listedStatus) bool { return s.hasProblem("interrupted repeatedly") })
		}
	})
}

// checkIsSteady checks that the named node announces a steady session on Redis.
func checkIsSteady(url, name string) error {
	values, err := output(".", "redis-cli", "-u", url, "HVALS", "highlander")
	if err != nil {
		return err
	}
	for value := range strings.Lines(values) {
		if strings.Contains(value, `{"node":"`+name+"#") && strings.Contains(value, `"steady":`) {
			return nil
		}
	}
	return fmt.Errorf("the records are %s", values)
}

// heirGoesLastWithin polls the id's record on Redis, and reports whether the record ranks the heir last within
// the time limit. It reads the record directly, because no command shows the rank.
func heirGoesLastWithin(t *testing.T, url string, limit time.Duration) bool {
	t.Helper()
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		value, err := output(".", "redis-cli", "-u", url, "HGET", "highlander", "id/"+jobID)
		must(t, err)
		if heirGoesLast.MatchString(value) {
			return true
		}
	}
	return false
}

var heirGoesLast = regexp.MustCompile(`"heir_rank":\{[^}]*"last":true`)

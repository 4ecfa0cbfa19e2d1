package burst

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

const (
	maxLines = 500 // the most that a named crontab may have

	// The lines are first due after startTime. If the nodes take longer, the test uses a later tick.
	startTime   = 15 * time.Second
	tickMinutes = 2
)

// Every cluster has its default TTL or patience.
func TestBurstCostsNoRunAndNoLease(t *testing.T) {
	for _, kind := range append([]string{"embedded", "quorum"}, servers.Kinds...) {
		t.Run(kind, func(t *testing.T) {
			if kind != "redis" {
				suite.NeedSoak(t)
			}
			testBurst(t, startCluster(t, kind), maxLines, "sleep 1")
		})
	}
}

// These commands would starve the node if it started them as fast as it can.
func TestComputingLinesDoNotPileUp(t *testing.T) {
	suite.NeedSoak(t)
	// Each command computes for 0.1 s of CPU time, so all fit between two ticks on any processor.
	const compute = "while read -r _ _ _ _ _ _ _ _ _ _ _ _ _ user system _ </proc/$$/stat && [ $((user+system)) -lt 10 ]; do :; done"
	testBurst(t, startCluster(t, "embedded"), 150, compute)
}

func testBurst(t *testing.T, urls []string, lines int, command string) {
	ended := writeFile(t, "")
	tick := time.Now().UTC().Add(startTime).Truncate(time.Second)
	crontab := writeCrontab(t, tick, lines, command+"; echo >>"+ended+" $HIGHLANDER_TICK")
	var nodes []*node
	for _, url := range urls {
		nodes = append(nodes, startNode(t, "cron", "--id", "shop", "--zone", "UTC", "--file", crontab, "--cluster", url))
	}
	for _, job := range awaitJobs(t, urls[0], lines, "all jobs to be scheduled", func(cron.Status) bool { return true }) {
		for !job.Since.Before(tick) {
			tick = tick.Add(tickMinutes * time.Minute)
		}
	}

	time.Sleep(time.Until(tick))
	stamp := tick.Format(time.RFC3339)
	await(t, "all commands to end", func() bool {
		requireNoLoss(t, nodes)
		return strings.Count(readFile(t, ended), stamp) >= lines
	})
	t.Logf("the last command ended %.0f s after its tick", time.Since(tick).Seconds())

	awaitJobs(t, urls[0], lines, "all jobs to record a success", func(job cron.Status) bool {
		return slices.ContainsFunc(job.Results, func(r cron.Result) bool { return r.Tick.Equal(tick) && r.Outcome == cron.Succeeded })
	})
	requireNoLoss(t, nodes)
	ends := readFile(t, ended)
	for line := range lines {
		if count := strings.Count(ends, fmt.Sprintln(stamp, line)); count != 1 {
			t.Errorf("line %d ran to its end %d times", line, count)
		}
	}
}

// startCluster returns a URL for each node.
func startCluster(t *testing.T, kind string) (urls []string) {
	if slices.Contains(servers.Kinds, kind) {
		url := servers.StartKind(t, kind)
		return []string{url, url}
	}

	addrs := []string{servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr()}
	for _, addr := range addrs {
		url := "gossip://" + addr + "?expect=3&join=" + strings.Join(addrs, ",")
		if kind == "quorum" {
			url += "&quorum=2&state=" + t.TempDir()
		}
		urls = append(urls, url)
	}
	return urls
}

// writeCrontab writes lines that are first due at tick. Each adds its number to the command.
func writeCrontab(t *testing.T, tick time.Time, lines int, command string) (path string) {
	var text strings.Builder
	text.WriteString("CRON_TZ=UTC\n")
	for line := range lines {
		fmt.Fprintf(&text, "%d %d-59/%d * * * * * %s %d\n", tick.Second(), tick.Minute()%tickMinutes, tickMinutes, command, line)
	}
	return writeFile(t, text.String())
}

// awaitJobs waits until each line has a job that meets a condition, and returns the jobs.
func awaitJobs(t *testing.T, url string, lines int, what string, condition func(cron.Status) bool) (jobs []cron.Status) {
	t.Helper()
	await(t, what, func() bool {
		output, err := exec.Command(*binary, "cron", "list", "--json", "--cluster", url).Output()
		if err != nil { // the nodes may not be up yet
			return false
		}
		var list struct{ Jobs []cron.Status }
		must(t, json.Unmarshal(output, &list))
		jobs = slices.DeleteFunc(list.Jobs, func(job cron.Status) bool { return !condition(job) })
		return len(jobs) == lines
	})
	return jobs
}

func requireNoLoss(t *testing.T, nodes []*node) {
	t.Helper()
	for _, n := range nodes {
		log := n.log()
		for _, loss := range []string{"lease lost", "run did not succeed", "tick missed", starvedWarning} {
			if strings.Contains(log, loss) {
				t.Fatalf("a node has logged %q", loss)
			}
		}
	}
}

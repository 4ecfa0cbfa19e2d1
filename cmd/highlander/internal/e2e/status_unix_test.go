//go:build unix

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli/statusview"
	"highlander/internal/base/release"
	"highlander/internal/test/suite"
)

func TestStatusShowsMembersAndHoldersAndChangesNothing(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	urls := patientURLs(t)
	events := filepath.Join(t.TempDir(), "events")
	first := startNode(t, urls[0], forever, "--events", events)
	line := strings.Fields(first.stdout.next("hello runs on"))
	node, token := line[3], line[5]
	second := startNode(t, urls[1], forever)
	second.stderr.next("another node holds the id", "holder="+node)
	awaitHeir(t, urls[0])

	status := start(t, "status", "--json", "--cluster", urls[1])
	status.exits(0)
	var v statusview.View
	must(t, json.Unmarshal([]byte(status.stdout.all()), &v))
	if v.Coordinator != node { // the oldest
		t.Errorf("the coordinator is %q, not %s", v.Coordinator, node)
	}
	switch {
	case len(v.Members) != 2 || !strings.HasPrefix(v.Members[0].Node, "node-1#") || !strings.HasPrefix(v.Members[1].Node, "node-2#"):
		t.Errorf("the members are %v, not node-1 and node-2", v.Members)
	case !strings.Contains(urls[0], v.Members[0].Addr) || !strings.Contains(urls[1], v.Members[1].Addr):
		t.Errorf("the addresses of %v are not those of the nodes", v.Members)
	}
	if len(v.Holders) != 1 || v.Holders[0].ID != "hello" || v.Holders[0].Node != node || v.Holders[0].Since.IsZero() {
		t.Errorf("the holders are %v, not %s of hello", v.Holders, node)
	}

	mustContain(t, status.stdout.all(), `"token_string":"`+token+`"`)

	status = start(t, "status", "--cluster", urls[1])
	status.exits(0)
	for _, want := range []string{
		`coordinator: ` + node, `NODES \(2\) +ADDRESS +RELEASE +IDS`, `node-1#[0-9a-f]{16} +127\.[\d.]+:\d+ +` + regexp.QuoteMeta(release.Name()) + ` +1`, `node-2#[0-9a-f]{16} +127\.[\d.]+:\d+ +\S+ +0`,
		`ID \(1\) +HOLDER +SINCE +NEXT`, `hello +node-1 +\d{4}-\d\d-\d\d \d\d:\d\d:\d\d \S+ +node-2`,
	} {
		if !regexp.MustCompile(`(?m)^` + want + `\s*$`).MatchString(status.stdout.all()) {
			t.Errorf("status does not show %q", want)
		}
	}
	if log := status.stderr.all(); log != "" {
		t.Errorf("status writes to standard error: %q", log)
	}

	if got := kinds(readEvents(t, events)); got != "waiting acquired started" {
		t.Errorf("the events of the holder are %q: the observer has changed something", got)
	}
	if second.stdout.all() != "" {
		t.Error("the waiting node has run the command")
	}
}

func TestStatusWatchesInAPipe(t *testing.T) {
	t.Parallel()
	urls := patientURLs(t)
	first := startNode(t, urls[0], forever)
	first.stdout.next("hello runs on")
	second := startNode(t, urls[1], forever)
	second.stderr.next("another node holds the id")

	table := start(t, "status", "--watch", "--cluster", urls[1]+"&expect=3")
	table.stdout.next("NODES (2 of 3)")
	table.stdout.next("hello   node-1")
	asJSON := start(t, "status", "--watch", "--json", "--cluster", urls[1])
	asJSON.stdout.next(`"holders":[{"id":"hello","node":"node-1#`)

	first.signal(os.Kill)
	table.stdout.next("NODES (1 of 3)")
	table.stdout.next("hello   node-2")
	asJSON.stdout.next(`"holders":[{"id":"hello","node":"node-2#`)
	for _, status := range []*process{table, asJSON} {
		status.signal(os.Interrupt)
		status.exits(0)
		if strings.ContainsAny(status.stdout.all(), "\x1b\r") {
			t.Error("there are codes for a terminal in the pipe")
		}
	}
	for line := range strings.Lines(asJSON.stdout.all()) {
		must(t, json.Unmarshal([]byte(line), new(statusview.View)))
	}
}

func TestStatusWithoutANodeFails(t *testing.T) {
	t.Parallel()
	addr := freeAddrs(t, 1)[0]
	status := start(t, "status", "--cluster", "gossip://"+addr)
	status.exits(1)
	if got, want := status.stderr.all(), "highlander: no node of the cluster answers at "+addr+": dial tcp "+addr+": connect: connection refused\n"; got != want {
		t.Errorf("it says %q, not %q", got, want)
	}
	if out := status.stdout.all(); out != "" {
		t.Errorf("standard output has %q", out)
	}
}

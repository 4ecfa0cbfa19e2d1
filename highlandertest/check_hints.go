package highlandertest

import (
	"fmt"
	"maps"
	"strings"

	"highlander"
	"highlander/internal/hooks"
)

// showHints changes the hints of a holder, its heir and a further standby. Then the oldest node
// leaves, which in an embedded cluster is the one that has kept them.
func showHints(s *script) {
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	want := map[string]string{}
	set := func(node highlander.Cluster, text string) {
		hooks.NodeOf(node).Publish(text)
		want[node.Node()] = text
	}

	set(a, "first")
	set(b, `"quoted" & größer`)
	set(c, "third")
	s.acquire(a, "id")
	s.start(b, "id")
	s.start(c, "id")
	s.seeHints(want)

	set(a, "changed")
	set(c, "")
	s.seeHints(want)

	s.gone(a)
	s.close(a)
	delete(want, a.Node())
	set(c, "back")
	s.seeHints(want)
}

// seeHints waits until the reports of all nodes have these hints, by the name of the node.
func (s *script) seeHints(want map[string]string) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("the hints %q", want), func(viewer highlander.Cluster) error {
		report, err := viewer.Inspect(s.ctx)
		got := map[string]string{}
		for _, member := range report.Members {
			got[member.Node] = published(member.Hint)
		}
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("it sees %q", got)
		}
		return err
	})
}

// published returns the part of a hint that its node has published. After a stall of the server, Inspect appends
// the time at which the server answered again.
func published(hint string) string {
	added := hooks.Hint{ServerReturns: hooks.ParseHint(hint).ServerReturns}
	return strings.TrimSuffix(strings.TrimSuffix(hint, added.String()), "&")
}

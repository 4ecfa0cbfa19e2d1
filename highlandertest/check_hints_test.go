package highlandertest

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"highlander"
	"highlander/internal/hooks"
)

// On a busy machine the server may stall for a second, which reports then show in the nodes' hints.
func TestHintsAreCheckedAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, onServer)
		hints := map[string]string{}
		for _, node := range s.nodes {
			hooks.NodeOf(node).Publish("member")
			hints[node.Node()] = "member"
		}
		s.seeHints(hints)

		hang := slices.IndexFunc(s.fixture.Faults, func(f Fault) bool { return f.Name == "the server hangs" })
		resume := s.fixture.Faults[hang].Do(t, s.nodes[0], "")
		synctest.Sleep(serverTTL) // the length of the stall
		resume()
		s.eventually("a report shows the stall", func() error {
			report, err := s.nodes[0].Inspect(s.ctx)
			if err == nil && !slices.ContainsFunc(report.Members, func(m highlander.Member) bool { return published(m.Hint) != m.Hint }) {
				err = fmt.Errorf("the members are %+v", report.Members)
			}
			return err
		})
		showHints(s)
	})
}

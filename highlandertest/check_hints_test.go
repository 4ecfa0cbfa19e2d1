package highlandertest

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/hooks"
)

// On a busy machine the server may stall for a second, which reports then show in the nodes' hints.
func TestHintsAreCheckedAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, onServer)
		for _, node := range s.nodes {
			hooks.NodeOf(node).Publish("member")
		}
		time.Sleep(serverTTL)
		hang := slices.IndexFunc(s.fixture.Faults, func(f Fault) bool { return f.Name == "the server hangs" })
		resume := s.fixture.Faults[hang].Do(t, s.nodes[0], "")
		time.Sleep(serverTTL)
		resume()
		showHints(s)
	})
}

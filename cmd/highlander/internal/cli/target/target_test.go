package target

import (
	"testing"
	"time"

	"highlander/internal/test/suite"
)

func TestDefaultPatienceDependsOnTheQuorum(t *testing.T) {
	const withoutQuorum, withQuorum = 3 * time.Second, 6 * time.Second
	for url, want := range map[string]time.Duration{
		"gossip://":                      withoutQuorum,
		"gossip://?quorum=1":             withoutQuorum,
		"gossip://?quorum=2":             withQuorum,
		"gossip://?quorum=2&patience=2s": 2 * time.Second,
		"redis://127.0.0.1:1":            0,
	} {
		c, err := Parse("--cluster", url, suite.Logger())
		suite.Must(t, err)
		c.SetDefaultPatience(withoutQuorum, withQuorum)
		if got := c.Patience(); got != want {
			t.Errorf("%s: the patience is %v, want %v", url, got, want)
		}
		c.Close()
	}
}

package gossip_test

import (
	"testing"

	"highlander/gossip"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

func TestHiddenIDIsNotListed(t *testing.T) {
	t.Parallel()
	c, id := newWorld(t).cluster(1)[0], hooks.HiddenID("test", "mailer")
	acquire(t, c, id)

	_, err := c.Lookup(t.Context(), id)
	suite.Must(t, err)
	holders, err := c.Holders(t.Context())
	suite.Must(t, err)
	report, err := c.Inspect(t.Context())
	suite.Must(t, err)
	view, err := gossip.Look(t.Context(), gossip.Config{Join: []string{c.Addr()}})
	suite.Must(t, err)
	if len(holders)+len(report.IDs)+len(view.Holders) > 0 {
		t.Errorf("the cluster lists %+v, %+v and %+v", holders, report.IDs, view.Holders)
	}
}

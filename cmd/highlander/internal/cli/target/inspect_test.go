package target

import (
	"log/slog"
	"strings"
	"testing"

	"highlander/gossip"
	"highlander/internal/test/suite"
)

func TestRefusalIsNotReportedAsSilence(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	node, err := gossip.Join(t.Context(), gossip.Config{Bind: "127.0.0.1:0", Expect: 1, Logger: quiet})
	suite.Must(t, err)
	defer func() { suite.Must(t, node.Close()) }()

	c := &Cluster{gossip: gossip.Config{Join: []string{node.Addr()}, Label: "other", Logger: quiet}}
	if _, err := c.Coordinator(t.Context()); err == nil || !strings.HasPrefix(err.Error(), node.Addr()+": ") {
		t.Errorf("the error is %v", err)
	}
}

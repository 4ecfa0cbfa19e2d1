package gossip

import (
	"log/slog"

	"highlander/gossip/internal/container"
)

// logIfLocal tells that a node without Bind and Join cannot find nodes elsewhere. Containers
// usually have a loopback interface each, so there every replica would run the child.
func (cfg Config) logIfLocal(log *slog.Logger) {
	switch {
	case !cfg.local:
	case container.Inside():
		log.Warn("no cluster is configured: this node covers this machine only, and each container runs its own child",
			"remedy", "give all replicas a cluster URL")
	default:
		log.Info("no cluster is configured: this node covers this machine only")
	}
}

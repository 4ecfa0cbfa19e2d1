package gossip

import (
	"log/slog"

	"highlander/internal/sys/container"
)

// logIfLocal tells that a node without Bind and Join cannot find nodes elsewhere. Containers
// usually have a loopback interface each, so there every replica would run the child.
func (cfg Config) logIfLocal(log *slog.Logger) {
	switch {
	case !cfg.local:
	case container.Inside():
		log.Warn("this cluster covers only this machine, so each container runs its own child",
			"remedy", "give all replicas the URL of a server, or a gossip:// URL with an address")
	default:
		log.Info("this cluster covers only this machine")
	}
}

package gossip

import (
	"log/slog"

	"highlander/internal/sys/container"
)

// logLimits logs if the cluster cannot find nodes elsewhere. Containers usually have a loopback interface each,
// so without Bind and Join every replica would run the child.
func (cfg Config) logLimits(log *slog.Logger) {
	switch {
	case !cfg.local:
	case container.Inside():
		log.Warn("this cluster covers only this machine, so each container runs its own child",
			"remedy", "give all replicas the URL of a server, or a gossip:// URL with an address")
	default:
		log.Info("this cluster covers only this machine")
	}
}

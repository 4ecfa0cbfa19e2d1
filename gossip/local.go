package gossip

import (
	"log/slog"
	"os"

	"highlander/internal/sys/container"
)

// logLimits logs if the cluster cannot keep other users out, and if it cannot find nodes elsewhere. Containers
// usually have a loopback interface each, so without Bind and Join every replica would run the child.
func (cfg Config) logLimits(log *slog.Logger) {
	if cfg.wantsPrivacy() && !cfg.isPrivate() && os.Geteuid() == 0 {
		log.Warn("this system does not name the owners of sockets, so any user of the host can control root's work", "remedy", "set "+KeyEnv)
	}
	switch {
	case !cfg.local:
	case container.Inside():
		log.Warn("this cluster covers only this machine, so each container runs its own child",
			"remedy", "give all replicas the URL of a server, or a gossip:// URL with an address")
	default:
		log.Info("this cluster covers only this machine")
	}
}

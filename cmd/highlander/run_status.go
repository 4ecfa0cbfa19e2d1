package main

import (
	"context"
	"log/slog"
	"time"

	"highlander"
	"highlander/internal/retry"
)

const statusInterval = 250 * time.Millisecond

// watchStatus logs who runs the command while this node waits, and every change of it.
func watchStatus(ctx context.Context, s *highlander.Singleton, log *slog.Logger) {
	var lastHolder string
	for retry.Sleep(ctx, statusInterval) {
		status := s.Status()
		if !status.Known {
			continue
		}
		if h := status.Holder; heldElsewhere(status) && h.Node != lastHolder {
			log.Info("another node holds the id", "id", status.ID, "holder", h.Node, "token", h.Token, "since", h.Since.Format(time.RFC3339))
		}
		lastHolder = status.Holder.Node
	}
}

func heldElsewhere(status highlander.Status) bool {
	return status.Holder.Node != "" && status.Holder.Node != status.Node
}

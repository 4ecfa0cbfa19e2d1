package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"highlander"
	"highlander/internal/retry"
)

// StatusInterval is how often a node updates its status in systemd.
const StatusInterval = 250 * time.Millisecond

// WatchStatus logs the holder of s and reports its state to systemd, until the node is closed. It
// passes each status to the observers, too.
func (n *Node) WatchStatus(s *highlander.Singleton, observers ...func(highlander.Status)) {
	logHolder := holderLogger(n.cfg.Log)
	n.Go(func(ctx context.Context) {
		for retry.Sleep(ctx, StatusInterval) {
			status := s.Status()
			logHolder(status)
			n.Systemd.Report(status.Known, describeStatus(status))
			for _, observe := range observers {
				observe(status)
			}
		}
	})
}

// holderLogger returns an observer that logs who runs the command while this node waits.
func holderLogger(log *slog.Logger) func(highlander.Status) {
	var last string
	return func(status highlander.Status) {
		if !status.Known {
			return
		}
		if h := status.Holder; heldElsewhere(status) && h.Node != last {
			log.Info("another node holds the id", "id", status.ID, "holder", h.Node, "token", h.Token, "since", h.Since.Format(time.RFC3339))
		}
		last = status.Holder.Node
	}
}

// describeStatus returns the line that "systemctl status" shows.
func describeStatus(status highlander.Status) string {
	switch {
	case status.State == highlander.Running:
		return DescribeRunning(status.ID)
	case status.State == highlander.Stopping, status.State == highlander.Idle:
		return "stopping " + status.ID
	case status.State == highlander.Done:
		return status.ID + " is done; holding the id"
	case !status.Known:
		return "waiting for the cluster to answer"
	}

	state := "standby"
	switch status.State {
	case highlander.BackingOff:
		state = "backing off after failures"
	case highlander.Ineligible:
		state = "not eligible: --only-if fails"
	}
	if heldElsewhere(status) {
		return fmt.Sprintf("%s; %s runs on %s", state, status.ID, status.Holder.Node)
	}
	return fmt.Sprintf("%s; %s has no holder", state, status.ID)
}

// DescribeRunning returns the status line of a node that runs id.
func DescribeRunning(id string) string { return "running " + id }

func heldElsewhere(status highlander.Status) bool {
	return status.Holder.Node != "" && status.Holder.Node != status.Node
}

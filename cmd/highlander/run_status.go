package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/retry"
)

const statusInterval = 250 * time.Millisecond

// watchStatus passes the status of s to each of the observers at intervals, until ctx ends.
func watchStatus(ctx context.Context, s *highlander.Singleton, observers ...func(highlander.Status)) {
	for retry.Sleep(ctx, statusInterval) {
		status := s.Status()
		for _, observe := range observers {
			observe(status)
		}
	}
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

// systemdReporter returns an observer that keeps the status of the node's unit up to date.
func systemdReporter(n *node.Node) func(highlander.Status) {
	return func(status highlander.Status) { n.Systemd.Report(status.Known, describeStatus(status)) }
}

// outageLimiter returns an observer that calls giveUp when this node has been waiting for limit
// without an answer from the cluster.
func outageLimiter(limit time.Duration, giveUp func()) func(highlander.Status) {
	since := time.Now()
	return func(status highlander.Status) {
		switch {
		case status.Known || status.State == highlander.Stopping:
			since = time.Now()
		case time.Since(since) >= limit:
			giveUp()
		}
	}
}

// describeStatus returns the line that "systemctl status" shows.
func describeStatus(status highlander.Status) string {
	switch {
	case status.State == highlander.Running:
		return describeRunning(status.ID)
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

func describeRunning(id string) string { return "running " + id }

func heldElsewhere(status highlander.Status) bool {
	return status.Holder.Node != "" && status.Holder.Node != status.Node
}

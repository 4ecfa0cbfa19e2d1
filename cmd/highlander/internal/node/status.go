package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

const (
	statusInterval = 250 * time.Millisecond // how often a node updates its status in systemd
	statusTimeout  = time.Second            // how long it waits for the cluster each time
)

// WatchStatus logs the holder of s and reports its state to systemd, until the node is closed. It
// passes each status to the observers, too.
func (n *Node) WatchStatus(s *highlander.Singleton, observers ...func(highlander.Status)) {
	logHolder := holderLogger(n.cfg.Log)
	n.Go(func(ctx context.Context) {
		for retry.Sleep(ctx, statusInterval) {
			status := s.Status()
			logHolder(status)
			line := describeStatus(status, n.cfg.Cluster)
			if status.Known && status.Holder.Node == "" {
				line += n.describePause(ctx)
			}
			n.report(ctx, status.Known, line)
			for _, observe := range observers {
				observe(status)
			}
		}
	})
}

// WatchCluster is [Node.WatchStatus] for a node without a single singleton. While the cluster
// answers, the status line is the result of describe. Call it after Join.
func (n *Node) WatchCluster(describe func() string) {
	if !n.Systemd.enabled() {
		return
	}
	n.Go(func(ctx context.Context) {
		for retry.Sleep(ctx, statusInterval) {
			asking, cancel := context.WithTimeout(ctx, statusTimeout)
			holders, err := n.joined.Holders(asking)
			cancel()
			switch {
			case ctx.Err() != nil:
			case err != nil:
				n.Systemd.Report(false, describeSilence(n.cfg.Cluster))
			case len(holders) == 0:
				n.report(ctx, true, describe()+n.describePause(ctx))
			default:
				n.report(ctx, true, describe())
			}
		}
	})
}

// report passes a status line to systemd. If the cluster answers, but has never accepted a write from
// this node, the line says that instead.
func (n *Node) report(ctx context.Context, answers bool, line string) {
	if answers && n.Systemd.enabled() {
		if err := hooks.NodeOf(n.joined).CheckWrite(ctx); err != nil {
			answers, line = false, err.Error()
		}
	}
	n.Systemd.Report(answers, line)
}

// describePause returns an addition to the status line if an embedded cluster grants no lease, as
// without its quorum. A server is not asked: its report can take seconds.
func (n *Node) describePause(ctx context.Context) string {
	if n.cfg.Cluster.Server() != "" || !n.Systemd.enabled() {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	report, err := n.joined.Inspect(ctx)
	if err != nil || report.Pause.Cause == "" {
		return ""
	}
	return "; " + report.Pause.Cause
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
func describeStatus(status highlander.Status, cluster Cluster) string {
	switch {
	case status.State == highlander.Running:
		return describeRunning(status.ID)
	case status.State == highlander.Stopping, status.State == highlander.Idle:
		return "stopping " + status.ID
	case status.State == highlander.Done:
		return status.ID + " is done; holding the id"
	case !status.Known:
		return describeSilence(cluster)
	}

	state := "standby"
	switch status.State {
	case highlander.BackingOff:
		state = "backing off after failures"
	case highlander.Ineligible:
		state = "not eligible"
	}
	if heldElsewhere(status) {
		return fmt.Sprintf("%s; %s runs on %s", state, status.ID, status.Holder.Node)
	}
	return fmt.Sprintf("%s; %s has no holder", state, status.ID)
}

// describeJoining returns the status line of a node that has not joined the cluster yet.
func describeJoining(cluster Cluster) string {
	if expect := cluster.Expect(); expect > 1 {
		return fmt.Sprintf("waiting until %d nodes are up (expect=%[1]d)", expect)
	}
	return "joining the cluster"
}

// describeSilence returns the status line of a node whose cluster does not answer.
func describeSilence(cluster Cluster) string {
	if server := cluster.Server(); server != "" {
		return "waiting for the server " + server
	}
	return "waiting for the cluster to answer"
}

// describeRunning returns the status line of a node that runs id.
func describeRunning(id string) string { return "running " + id }

func heldElsewhere(status highlander.Status) bool {
	return status.Holder.Node != "" && status.Holder.Node != status.Node
}

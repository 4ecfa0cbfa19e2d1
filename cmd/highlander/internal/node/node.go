// Package node is what "highlander run" and "highlander cron" have in common: a member of a
// cluster that reports to systemd, reaps orphans and serves its pages. Signals are left to the
// commands.
package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/httpserver"
	"highlander/cmd/highlander/internal/target"
)

// Node is this process in a cluster. Call [Start], then [Node.Join], and [Node.Close] at the end.
type Node struct {
	// Systemd is the service manager's notifier. The command reports its state and its stop.
	Systemd *Notifier

	target *target.Cluster
	log    *slog.Logger
	joined highlander.Cluster // nil before Join
	pages  *httpserver.Pages  // nil without a listener

	helping    context.Context
	endHelpers context.CancelFunc
	helpers    sync.WaitGroup
}

// Start starts what a node needs even before it has joined the cluster. It serves the pages on ln,
// which may be nil. All this has to go on while commands stop, so ctx must not end at a signal.
func Start(ctx context.Context, cluster *target.Cluster, ln net.Listener, log *slog.Logger) *Node {
	n := &Node{Systemd: newNotifier(log), target: cluster, log: log}
	n.helping, n.endHelpers = context.WithCancel(ctx)
	n.Go(guard.ReapOrphans)
	n.Go(n.Systemd.feedWatchdog)

	if ln != nil {
		n.ServePages(ln, new(httpserver.Pages))
	}
	return n
}

// ServePages serves pages on ln, for a node that was started without a listener.
func (n *Node) ServePages(ln net.Listener, pages *httpserver.Pages) {
	n.pages = pages
	n.log.Info("serving the page of the cluster", "url", "http://"+ln.Addr().String()+"/")
	n.Go(func(ctx context.Context) {
		if err := httpserver.Serve(ctx, ln, pages); err != nil {
			n.log.Error("the page of the cluster is not served any more", "error", err)
		}
	})
}

// Go runs helper in a goroutine. Close cancels its context and waits for it.
func (n *Node) Go(helper func(context.Context)) {
	n.helpers.Go(func() { helper(n.helping) })
}

// Join joins the cluster, which may take until ctx ends. It returns the cluster, which Close
// closes, and the options for the guards of this node.
func (n *Node) Join(ctx context.Context) (highlander.Cluster, guard.Options, error) {
	n.Systemd.Report(false, "joining the cluster")
	joined, guarded, err := n.target.Join(ctx)
	if err != nil {
		return nil, guarded, fmt.Errorf("%s: %w", n.target.Source(), err)
	}
	n.joined = joined
	return joined, guarded, nil
}

// SetPages serves the page of the cluster, with health as the probes and own as the metrics of
// this node. Call it after Join, and again to replace them. Without a listener it does nothing.
func (n *Node) SetPages(health http.Handler, own ...prometheus.Collector) {
	if n.pages != nil {
		n.pages.Set(n.joined, health, own...)
	}
}

// Close leaves the cluster, ends the helpers, and sends the last messages to systemd.
func (n *Node) Close() {
	if n.pages != nil {
		n.pages.Close()
	}
	if n.joined != nil {
		_ = n.joined.Close()
	}

	n.endHelpers()
	n.helpers.Wait()
	n.Systemd.flush()
}

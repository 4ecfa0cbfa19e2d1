// Package node is a process of the command that is a member of a cluster.
//
// A [Node] is what "highlander serve", "run", "cron" and "elect" have in common: it handles signals,
// reports to systemd, reaps orphans, serves the HTTP port and runs the user's checks. Each subcommand
// passes its own [SignalPolicy].
//
// [Run] runs the one command of "serve" or "run" on a node, and [Cron] runs the jobs of "cron". They
// turn the exits of commands into failures and exit codes.
package node

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/connect/httpserver"
)

// Config is the part of a command line that every node has.
type Config struct {
	Cluster Cluster
	Log     *slog.Logger // must not block

	// HTTP is the value of --http. If it is empty, the node serves no pages.
	HTTP string

	// AllowHosts has the values of --allow-host.
	AllowHosts []string

	// PageToken lets a request see the output and the commands on the page. It may be empty.
	PageToken string

	// Leader, if set, answers GET /leader.
	Leader http.Handler

	// Alarm has the commands that send messages.
	Alarm AlarmConfig

	// Service is nil without --service.
	Service Service
}

// Cluster is the cluster that a command line names. Package target implements it, with the clients
// of all servers.
type Cluster interface {
	Join(context.Context) (highlander.Cluster, guard.Options, error)
	Name() string
	Source() string
	URL() string
	Server() string
	Expect() int
	HasQuorum() bool
	Patience() time.Duration
}

// Service is a Kubernetes Service that reaches only the holder. Package endpoint implements it.
type Service interface {
	// Run keeps the Service up to date until ctx ends.
	Run(ctx context.Context)

	// While calls work, during which the Service reaches this pod once health, if not nil, has passed.
	While(ctx context.Context, health func(context.Context) error, work func(context.Context))

	// Err returns why the Service cannot work, or nil.
	Err() error
}

// Node is this process in a cluster. Call [Start], then [Node.Join], and [Node.Close] at the end.
type Node struct {
	// Systemd is the service manager's notifier. The subcommand reports its state.
	Systemd *Notifier

	cfg     Config
	signals *signalHandler
	joined  highlander.Cluster // nil before Join
	pages   *httpPages         // nil without a listener

	hasJoined chan struct{} // closed when Join has succeeded

	helping    context.Context
	endHelpers context.CancelFunc
	helpers    sync.WaitGroup
}

// Start starts what a node needs even before it has joined the cluster. All this has to go on while
// commands stop, so ctx must not end at a signal.
func Start(ctx context.Context, cfg Config, policy SignalPolicy) (*Node, error) {
	n := &Node{Systemd: newNotifier(cfg.Log), cfg: cfg, hasJoined: make(chan struct{})}
	n.signals = catchSignals(policy, n.Systemd)
	n.helping, n.endHelpers = context.WithCancel(ctx)
	if err := n.servePages(ctx); err != nil {
		n.Close()
		return nil, err
	}

	n.Go(guard.ReapOrphans)
	n.Go(n.Systemd.limitStart)
	n.Go(n.Systemd.feedWatchdog)
	n.Go(n.signals.handle)
	if cfg.Service != nil {
		n.Go(cfg.Service.Run)
	}
	return n, nil
}

// servePages opens the HTTP port, if the node has one.
func (n *Node) servePages(ctx context.Context) error {
	if n.cfg.HTTP == "" {
		return nil
	}
	ln, err := ListenHTTP(ctx, n.cfg.HTTP)
	if err != nil {
		return err
	}

	n.pages = &httpPages{Cluster: n.cfg.Cluster.Name(), Token: n.cfg.PageToken, Leader: n.cfg.Leader}
	n.cfg.Log.Info("serving the page of the cluster", "url", "http://"+ln.Addr().String()+"/")
	n.Go(func(ctx context.Context) {
		if err := httpserver.Serve(ctx, ln, n.pages, n.cfg.AllowHosts); err != nil {
			n.cfg.Log.Error("the page of the cluster is not served any more", "error", err)
		}
	})
	return nil
}

// Go runs helper in a goroutine. Close cancels its context and waits for it.
func (n *Node) Go(helper func(context.Context)) {
	n.helpers.Go(func() { helper(n.helping) })
}

// Join joins the cluster, which may take until ctx ends. It returns the cluster, which Close
// closes, and the options for the guards of this node.
func (n *Node) Join(ctx context.Context) (highlander.Cluster, guard.Options, error) {
	n.Systemd.Report(false, describeJoining(n.cfg.Cluster))
	joined, guarded, err := n.cfg.Cluster.Join(ctx)
	if err != nil {
		return nil, guarded, fmt.Errorf("%s: %w", n.cfg.Cluster.Source(), err)
	}
	n.joined = joined
	close(n.hasJoined)
	return joined, guarded, nil
}

// SetPages serves the page of the cluster, with health as the probes and own as the metrics of
// this node. Call it after Join, and again to replace them. Without a listener it does nothing.
func (n *Node) SetPages(health http.Handler, own ...prometheus.Collector) {
	if n.pages == nil {
		return
	}
	if n.cfg.Service != nil {
		health = RequireInProbe(health, "/readyz", n.cfg.Service.Err)
	}
	n.pages.Set(n.joined, health, own...)
}

// WhilePublished calls work, during which the node's Service, if it has one, reaches this pod
// once health, if not nil, has passed.
func (n *Node) WhilePublished(ctx context.Context, health func(context.Context) error, work func(context.Context)) {
	if n.cfg.Service == nil {
		work(ctx)
		return
	}
	n.cfg.Service.While(ctx, health, work)
}

// Close leaves the cluster, ends the helpers, and sends the last messages to systemd. Signals are
// caught until then, so that none cuts this short.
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
	n.signals.close()
}

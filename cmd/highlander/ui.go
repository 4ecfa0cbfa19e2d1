package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"highlander"
	"highlander/metrics"
	"highlander/ui"
)

func newUICommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Show the cluster as a web page",
		Long: `Ui serves a page that shows whether each id has one holder, which node it is, since
when, who is next, what has happened, and the runs of scheduled jobs. The same facts are
at /api/state as JSON. It does not take part in the cluster.`,
		Example: `  highlander ui --cluster postgres://mailer@db.internal/jobs
  highlander ui --http 0.0.0.0:7980 --allow-move`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	addr := cmd.Flags().String("http", "127.0.0.1:7980", "the address to serve at; a port alone means 127.0.0.1")
	moves := cmd.Flags().Bool("allow-move", false, "let whoever opens the page by its IP address, or as localhost, move ids")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return withCluster(cmd, func(ctx context.Context, c *cluster) error {
			options := ui.Options{}
			if *moves {
				options.Move = c.move
			}
			page := ui.New(c.uiView, options)
			defer page.Close()
			ln, err := listenHTTP(ctx, *addr)
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "http://%s/\n", ln.Addr())
			return serveHTTP(ctx, ln, page)
		})
	}
	return cmd
}

// uiView is a ui.Source.
func (c *cluster) uiView(ctx context.Context) (ui.View, error) {
	report, err := c.inspect(ctx)
	return ui.ViewOf(report), err
}

// joining answers until this node has joined the cluster, which may take long: /healthz alone with
// 200, so that a supervisor does not take highlander for dead.
func joining(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/healthz" {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	fmt.Fprintln(w, "highlander is joining the cluster")
}

// startPages serves the pages of a node at addr until ctx ends, in a goroutine of helpers. Without
// an addr it returns nil.
func startPages(ctx context.Context, addr string, helpers *sync.WaitGroup, log *slog.Logger) (*http.ServeMux, error) {
	if addr == "" {
		return nil, nil
	}
	ln, err := listenHTTP(ctx, addr)
	if err != nil {
		return nil, err
	}
	pages := http.NewServeMux()
	pages.HandleFunc("/", joining)
	log.Info("serving the page of the cluster", "url", "http://"+ln.Addr().String()+"/")
	helpers.Go(func() {
		if err := serveHTTP(ctx, ln, pages); err != nil {
			log.Error("the page of the cluster is not served any more", "error", err)
		}
	})
	return pages, nil
}

// addPages adds what a node serves once it has joined: the page of the cluster, the health of this
// node and its metrics. The caller closes the page.
func addPages(mux *http.ServeMux, cluster highlander.Cluster, health http.Handler, own ...prometheus.Collector) *ui.Page {
	registry := prometheus.NewRegistry()
	registry.MustRegister(own...)
	registry.MustRegister(metrics.OfCluster(cluster), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	for _, path := range []string{"/healthz", "/readyz", "/holder"} {
		mux.Handle("GET "+path, health)
	}
	page := ui.New(ui.Of(cluster), ui.Options{})
	mux.Handle("GET /", page)
	return page
}

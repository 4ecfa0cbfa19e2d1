package node

import (
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"highlander"
	"highlander/internal/connect/pagetoken"
	"highlander/metrics"
	"highlander/ui"
)

// httpPages is the handler of a node: the page of the cluster, the node's probes and its metrics.
// The zero value answers that the node is joining. Its methods may be called concurrently.
type httpPages struct {
	// Cluster is the name of the cluster on the page.
	Cluster string

	// Token is the page's token. If it is empty, the page shows only its public part.
	Token string

	// Leader answers GET /leader, also while the node is joining. It may be nil.
	Leader http.Handler

	current atomic.Pointer[routes]
}

type routes struct {
	mux  *http.ServeMux
	page *ui.Page
}

// Set replaces what is served, and closes the earlier page. Health answers the probes, and own
// are the metrics of this node.
func (p *httpPages) Set(cluster highlander.Cluster, health http.Handler, own ...prometheus.Collector) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(own...)
	registry.MustRegister(metrics.OfCluster(cluster), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	page := ui.New(ui.Of(cluster), ui.Options{Cluster: p.Cluster})

	mux := http.NewServeMux()
	mux.HandleFunc("/", joining)
	mux.Handle("GET /", pagetoken.Require(p.Token, page))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	for _, path := range []string{"/healthz", "/readyz", "/holder"} {
		mux.Handle("GET "+path, health)
	}

	if earlier := p.current.Swap(&routes{mux: mux, page: page}); earlier != nil {
		earlier.page.Close()
	}
}

// Close stops the page from querying the cluster. Probes and metrics are still answered.
func (p *httpPages) Close() {
	if r := p.current.Load(); r != nil {
		r.page.Close()
	}
}

// ServeHTTP implements [http.Handler].
func (p *httpPages) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if p.Leader != nil && req.Method == http.MethodGet && req.URL.Path == "/leader" {
		p.Leader.ServeHTTP(w, req)
		return
	}
	if r := p.current.Load(); r != nil {
		r.mux.ServeHTTP(w, req)
		return
	}
	joining(w, req)
}

// joining answers until this node has joined the cluster, which may take long: /healthz alone with
// 200, so that a supervisor does not take highlander for dead.
func joining(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/healthz" {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = fmt.Fprintln(w, "highlander is joining the cluster")
}

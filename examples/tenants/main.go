// Command tenants runs one worker for each tenant, spread evenly over its replicas.
//
// The tenants are the words of a file, which stands for a table in your database. Edit it while
// the replicas run. A new replica gets its share after about ten seconds. With -metrics, a
// replica serves the metrics of the tenants that exist now.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"highlander"
	"highlander/gossip"
	"highlander/metrics"
)

const (
	idPrefix     = "tenant/"
	syncInterval = 2 * time.Second
)

func main() {
	file := flag.String("file", "tenants.txt", "the names of the tenants, one a line")
	address := flag.String("metrics", "", "where to serve metrics, such as 127.0.0.1:9090")
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelWarn) // at level info, each tenant logs several lines
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if *address != "" {
		server := &http.Server{Addr: *address, Handler: promhttp.Handler(), ReadHeaderTimeout: 10 * time.Second}
		go func() { log.Fatal(server.ListenAndServe()) }()
	}
	cluster, err := gossip.Join(ctx, gossip.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()

	r := &replica{cluster: cluster, inspector: cluster, registry: prometheus.DefaultRegisterer, work: work}
	r.serve(ctx, func() ([]string, error) {
		text, err := os.ReadFile(*file)
		return strings.Fields(string(text)), err
	})
}

// work is the worker of one tenant.
func work(ctx context.Context, tenant string) error {
	fmt.Println("started", tenant)
	<-ctx.Done()
	fmt.Println("stopped", tenant)
	return nil
}

// replica has a singleton for each tenant.
type replica struct {
	cluster   highlander.Cluster
	inspector highlander.Inspector
	registry  prometheus.Registerer
	work      func(ctx context.Context, tenant string) error

	stop    map[string]func() // by tenant
	serving sync.WaitGroup
}

// serve follows the list of tenants until ctx ends, and then waits for the workers.
func (r *replica) serve(ctx context.Context, list func() ([]string, error)) {
	r.stop = map[string]func(){}
	defer r.serving.Wait()
	for {
		tenants, err := list()
		if err == nil { // otherwise the workers stay as they are
			r.update(ctx, tenants)
			err = r.forgetRemoved(ctx)
		}
		if err != nil && ctx.Err() == nil {
			slog.Warn("cannot update the tenants", "error", err)
		}

		select {
		case <-time.After(syncInterval):
		case <-ctx.Done():
			return
		}
	}
}

// update starts singletons for new tenants, and stops those of removed ones.
func (r *replica) update(ctx context.Context, tenants []string) {
	wanted := map[string]bool{}
	for _, tenant := range tenants {
		wanted[tenant] = true
		if r.stop[tenant] == nil {
			r.start(ctx, tenant)
		}
	}
	for tenant, stop := range r.stop {
		if !wanted[tenant] {
			stop()
			delete(r.stop, tenant)
		}
	}
}

func (r *replica) start(ctx context.Context, tenant string) {
	worker := highlander.ServiceFunc(func(ctx context.Context) error { return r.work(ctx, tenant) })
	singleton := highlander.Wrap(r.cluster, highlander.ChildSpec{ID: idPrefix + tenant, Service: worker},
		highlander.WithSpread(), highlander.WithBackoff(30*time.Second))
	collector := metrics.Of(singleton)
	r.registry.MustRegister(collector)

	ctx, cancel := context.WithCancel(ctx)
	r.stop[tenant] = func() {
		cancel()
		r.registry.Unregister(collector) // at once: the tenant may return before its worker has stopped
	}
	r.serving.Go(func() {
		if err := singleton.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
			slog.Error("the tenant has no worker here", "tenant", tenant, "error", err)
		}
	})
}

// forgetRemoved retires the ids of removed tenants. Otherwise highlander status would report them
// as down for ever. An id is still held until every replica has seen the removal.
func (r *replica) forgetRemoved(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	report, err := r.inspector.Inspect(ctx)
	if err != nil {
		return err
	}
	for _, status := range report.IDs {
		tenant, ours := strings.CutPrefix(status.ID, idPrefix)
		if !ours || r.stop[tenant] != nil || status.Holder.Node != "" {
			continue
		}
		err := r.inspector.Forget(ctx, status.ID)
		if err != nil && !errors.Is(err, highlander.ErrHeld) && !errors.Is(err, highlander.ErrUnknownID) { // another replica was faster
			return err
		}
	}
	return nil
}

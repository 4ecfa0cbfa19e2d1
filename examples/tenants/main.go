// Command tenants runs a worker and a job for each tenant, spread evenly over its replicas.
//
// The tenants are the words of a file, which stands for a table in your database. Edit it while
// the replicas run. A new replica gets its share after about ten seconds. With -metrics, a
// replica serves the metrics of the tenants that exist now.
//
// On a server, each id of a removed tenant still costs every replica about 6 kB: see
// docs/reference/limits.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"highlander"
	"highlander/cron"
	"highlander/gossip"
	"highlander/metrics"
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

	tenants := highlander.Supervise(highlander.OneForOne)
	prometheus.MustRegister(metrics.OfSupervisor(cluster, tenants))
	list := highlander.Child{Service: follow(*file, cluster, tenants), Backoff: 10 * time.Second}
	if err := highlander.Supervise(highlander.OneForOne, tenants, list).Serve(ctx); err != nil {
		log.Fatal(err)
	}
}

// newTenant returns the worker and the job of a tenant, as one child with the tenant's name.
func newTenant(cluster highlander.Cluster, name string) highlander.Child {
	work := highlander.ServiceFunc(func(ctx context.Context) error {
		fmt.Println("started", name)
		<-ctx.Done()
		fmt.Println("stopped", name)
		return nil
	})
	bill := func(context.Context) error {
		fmt.Println("billing", name)
		return nil
	}

	return highlander.Child{Name: name, Service: highlander.Supervise(highlander.OneForOne,
		highlander.Wrap(cluster, highlander.ChildSpec{ID: "tenant/" + name, Service: work}, highlander.WithSpread()),
		cron.Wrap(cluster, cron.Job{ID: "billing/" + name, Schedule: "* * * * *", Run: bill}, highlander.WithSpread()),
	)}
}

// follow returns a service that gives tenants a child for each word of a file.
func follow(file string, cluster highlander.Cluster, tenants *highlander.Supervisor) highlander.ServiceFunc {
	added := map[string]bool{}
	return func(ctx context.Context) error {
		for {
			text, err := os.ReadFile(file)
			if err != nil {
				return err // the tenants stay as they are
			}

			gone := maps.Clone(added)
			for name := range strings.FieldsSeq(string(text)) {
				if added[name] {
					delete(gone, name)
				} else if err := tenants.Add(newTenant(cluster, name)); err != nil {
					slog.Error("skipping a tenant", "error", err)
				} else {
					added[name] = true
				}
			}
			for name := range gone {
				delete(added, name)
				if err := tenants.Remove(ctx, name); err != nil {
					return err
				}
			}

			select {
			case <-time.After(2 * time.Second):
			case <-ctx.Done():
				return nil
			}
		}
	}
}

// Command service is a web shop with a transactional outbox. Every replica takes orders. One of
// them relays the outbox, and each scheduled job runs on one of them.
//
// The orders are in the PostgreSQL database that DATABASE_URL names, and so are the leases. Set
// HIGHLANDER_CLUSTER=gossip:// to have the replicas keep the leases among themselves instead. The
// tokens of different clusters cannot be compared: to switch, stop all replicas and empty the table
// fences, or the relay may be fenced off for good.
//
//	export DATABASE_URL=postgres://app@localhost/app
//	service -addr :8080 -admin 127.0.0.1:9080 &
//	service -addr :8081 -admin 127.0.0.1:9081 &
//	curl -d item=sword localhost:8081/orders
//	curl localhost:8080/bestseller
//
// The admin port has the cluster's page at /admin/, and /metrics, /healthz and /readyz. A replica
// keeps running, and stays ready, while the database restarts.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"highlander"
	"highlander/cron"
	_ "highlander/gossip"
	"highlander/metrics"
	_ "highlander/postgres"
	"highlander/ui"
)

func main() {
	addr := flag.String("addr", "127.0.0.1:8080", "where to take orders")
	adminAddr := flag.String("admin", "127.0.0.1:9080", "where to serve the page, metrics and probes; it has no login, so keep it private")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, *addr, *adminAddr); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr, adminAddr string) error {
	databaseURL := os.Getenv("DATABASE_URL")
	if databaseURL == "" {
		return errors.New("set DATABASE_URL, as in postgres://app@localhost/app")
	}
	shop, err := openShop(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer shop.db.Close()

	cluster, err := highlander.Open(ctx, cmp.Or(os.Getenv("HIGHLANDER_CLUSTER"), databaseURL))
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()

	// Each of these runs on one replica.
	workers := highlander.Supervise(highlander.OneForOne,
		highlander.Wrap(cluster, highlander.ChildSpec{ID: "relay", Service: highlander.ServiceFunc(shop.relay)}),
		cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "0 6 * * *", Run: shop.report, Retries: 3, Rerun: true}),
		cron.Wrap(cluster, cron.Job{ID: "purge", Schedule: "@hourly", Run: shop.purge}),
	)

	public := http.NewServeMux()
	public.HandleFunc("POST /orders", shop.order)
	public.HandleFunc("GET /bestseller", shop.showBestseller)

	page := ui.New(ui.Of(cluster), ui.Options{Title: "Shop", Move: cluster.Move})
	defer page.Close()
	prometheus.MustRegister(metrics.OfSupervisor(cluster, workers), metrics.OfCluster(cluster))
	admin := http.NewServeMux()
	admin.Handle("/admin/", http.StripPrefix("/admin", page))
	admin.Handle("/metrics", promhttp.Handler())
	admin.Handle("/healthz", ui.HealthOfSupervisor(workers))
	admin.Handle("/readyz", ui.HealthOfSupervisor(workers))

	// They stop in reverse order, so the probes are answered while a job finishes.
	err = highlander.Supervise(highlander.OneForOne,
		highlander.Child{Name: "admin", Service: httpService(adminAddr, admin)},
		workers,
		// Without Backoff, a restart of the database would end every replica.
		highlander.Child{Name: "bestseller", Service: highlander.ServiceFunc(shop.trackBestseller), Backoff: 10 * time.Second},
		highlander.Child{Name: "web", Service: httpService(addr, public)},
	).Serve(ctx)
	if errors.Is(err, highlander.ErrOverrun) {
		log.Fatal(err) //nolint:gocritic // closing the database would wait for the child that has overrun
	}
	return err
}

// httpService serves HTTP until its context ends, and then gives requests time to finish.
func httpService(addr string, handler http.Handler) highlander.ServiceFunc {
	return func(ctx context.Context) error {
		server := &http.Server{Addr: addr, Handler: handler, ReadTimeout: 10 * time.Second}
		defer func() { _ = server.Close() }()
		failed := make(chan error, 1)
		go func() { failed <- server.ListenAndServe() }()

		select {
		case err := <-failed:
			return err
		case <-ctx.Done():
		}

		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
		defer cancel()
		return server.Shutdown(ctx)
	}
}

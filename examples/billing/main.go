// Command billing writes an invoice for each customer, on the customer's own schedule and in the
// customer's time zone. Every replica serves the API, and one of them runs the jobs.
//
// The customers, the invoices and the leases are in the PostgreSQL database that DATABASE_URL names.
//
//	export DATABASE_URL=postgres://app@localhost/app
//	billing -addr 127.0.0.1:8080 &
//	billing -addr 127.0.0.1:8081 &
//	curl -d 'schedule=0 6 1 * *' -d zone=Asia/Tokyo localhost:8080/customers   # prints the id
//	curl -X PUT -d 'schedule=@daily' -d zone=Europe/Berlin localhost:8081/customers/1
//	curl -X DELETE localhost:8080/customers/1
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
	_ "time/tzdata" // for a container without zone data

	"github.com/jackc/pgx/v5/pgxpool"

	"highlander"
	"highlander/cron/jobset"
	_ "highlander/postgres"
)

func main() {
	addr := flag.String("addr", "127.0.0.1:8080", "where to serve the API; it has no login, so keep it private")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, *addr); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, addr string) error {
	url := os.Getenv("DATABASE_URL")
	if url == "" {
		return errors.New("set DATABASE_URL, as in postgres://app@localhost/app")
	}
	db, err := pgxpool.New(ctx, url)
	if err != nil {
		return fmt.Errorf("DATABASE_URL must name a PostgreSQL database: %w", err)
	}
	defer db.Close()
	if _, err := db.Exec(ctx, schema); err != nil {
		return fmt.Errorf("create the tables: %w", err)
	}
	cluster, err := highlander.Open(ctx, url)
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()

	b := &billing{db: db}
	b.invoices = jobset.Wrap(cluster, jobset.Set{ID: "invoice", List: b.list, MaxRuns: 8})

	api := http.NewServeMux()
	api.HandleFunc("POST /customers", b.add)
	api.HandleFunc("PUT /customers/{id}", b.edit)
	api.HandleFunc("DELETE /customers/{id}", b.remove)
	server := &http.Server{Addr: addr, Handler: http.MaxBytesHandler(api, 4<<10), ReadTimeout: 10 * time.Second}
	go func() { log.Fatal(server.ListenAndServe()) }() // examples/service shows a graceful shutdown

	err = highlander.Supervise(highlander.OneForOne, b.invoices).Serve(ctx)
	if errors.Is(err, highlander.ErrOverrun) {
		log.Fatal(err) //nolint:gocritic // closing the database would wait for the run that has overrun
	}
	return err
}

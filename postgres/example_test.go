package postgres_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"

	"highlander"
	"highlander/postgres"
)

// The program has a pool already: the cluster takes its settings.
func ExampleNew() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	cluster, err := postgres.New(pool, "highlander")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()

	worker := func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		// The column is "token bigint not null default 0": tokens do not fit into an integer.
		_, err := pool.Exec(ctx, "update job set state = 'running', token = $1 where token <= $1", int64(lease.Token()))
		if err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
	if err := highlander.Serve(ctx, cluster, "worker", worker); err != nil {
		log.Print(err)
	}
}

// The program uses database/sql, directly or through GORM or sqlx.
func ExampleNewDB() {
	// The time-out keeps dials of a silent address from blocking the pool.
	db, err := sql.Open("pgx", "postgres://app@db.internal/app?connect_timeout=5") // or "postgres", for lib/pq
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	cluster, err := postgres.NewDB(db, "highlander")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()

	err = highlander.Run(context.Background(), cluster, "migrate", func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, "create table if not exists job (state text, token bigint not null default 0)")
		return err
	})
	log.Print(err)
}

// A URL, as the highlander command takes it.
func ExampleOpen() {
	cluster, err := postgres.Open("postgres://app@db.internal/app?sslmode=verify-full&ttl=12s&schema=highlander")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()
	err = highlander.Run(context.Background(), cluster, "migrate", func(context.Context) error {
		return nil // runs on one node at a time
	})
	log.Print(err)
}

// For users that may not create tables.
func ExampleSchema() {
	fmt.Println(postgres.Schema("highlander")[:39])
	// Output: create schema if not exists "highlander
}

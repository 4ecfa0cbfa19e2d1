package mysql_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"

	"highlander"
	"highlander/mysql"
)

// The program has a pool already, and the cluster borrows its connections. The table is then in the
// program's database, so tell your migration tool to ignore it.
func ExampleNew() {
	// The time-out keeps dials of a silent address from blocking the pool.
	db, err := sql.Open("mysql", "app:"+os.Getenv("DB_PASSWORD")+"@tcp(db.internal)/app?timeout=5s")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	cluster, err := mysql.New(db, mysql.DefaultTable)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = cluster.Close() }()

	worker := func(ctx context.Context) error {
		// The column is "token bigint unsigned not null default 0": tokens do not fit into an int.
		lease, _ := highlander.FromContext(ctx)
		_, err := db.ExecContext(ctx, "update job set state = 'running', token = ? where token <= ?", lease.Token(), lease.Token())
		if err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
	if err := highlander.Serve(context.Background(), cluster, "worker", worker); err != nil {
		log.Print(err)
	}
}

// A URL, as the highlander command takes it.
func ExampleOpen() {
	cluster, err := mysql.Open("mysql://app@db.internal/highlander?tls=true&password-file=/run/secrets/db")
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
	fmt.Print(mysql.Schema("leases"))
	// Output:
	// create table if not exists `leases` (
	// 	record_key varbinary(200) not null primary key,
	// 	value varbinary(4000) not null,
	// 	write_id bigint not null default 0,
	// 	written_at datetime(6) not null default current_timestamp(6) on update current_timestamp(6)
	// ) engine = InnoDB comment = 'Highlander leases';
}

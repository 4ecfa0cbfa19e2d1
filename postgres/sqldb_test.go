package postgres_test

import (
	"database/sql"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
)

// openDB uses the driver of pgx. The tests that also use lib/pq are in tests/libraries/postgres.
func openDB(t *testing.T, url string) *sql.DB {
	t.Helper()
	db, err := sql.Open("pgx", url)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func newDBCluster(t *testing.T, db *sql.DB, schema string) *store.Cluster {
	t.Helper()
	c, err := postgres.NewDB(db, schema, store.WithLogger(suite.Logger()), store.WithTTL(10*time.Minute), store.WithPollInterval(10*time.Millisecond))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestUnusableDBIsRefused(t *testing.T) {
	_, err := postgres.NewDB(nil, "")
	wantLine(t, err, "nil")

	db := openDB(t, "")
	db.SetMaxOpenConns(1)
	_, err = postgres.NewDB(db, "")
	wantLine(t, err, "SetMaxOpenConns(1)", "2 or more")
}

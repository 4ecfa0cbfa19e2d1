module highlander/postgres

go 1.26.0

require (
	github.com/jackc/pgpassfile v1.0.0
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761
	github.com/jackc/pgx/v5 v5.12.0 // GHSA-95fj-3fxw-g62g; before 5.9.2 also GO-2026-5004
	github.com/lib/pq v1.11.2 // for tests; PgBouncer refuses 1.10 by default, and earlier patches have regressions
	golang.org/x/sync v0.22.0
	golang.org/x/sys v0.47.0
	highlander v0.0.0
)

require (
	github.com/jackc/puddle/v2 v2.2.3 // indirect
	go.uber.org/goleak v1.3.0 // indirect
	golang.org/x/text v0.41.0 // indirect
)

replace highlander => ../

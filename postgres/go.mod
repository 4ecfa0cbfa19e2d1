module highlander/postgres

go 1.27.0

require (
	github.com/jackc/pgpassfile v1.0.0
	github.com/jackc/pgservicefile v0.0.0-20240606120523-5a60cdf6a761
	github.com/jackc/pgx/v5 v5.14.1 // GHSA-w722-7wvf-5whx, GHSA-m6r9-8553-h4xj
	golang.org/x/sync v0.22.0
	golang.org/x/sys v0.47.0
	highlander v0.0.0
)

require (
	github.com/jackc/puddle/v2 v2.2.4 // indirect
	go.uber.org/goleak v1.3.0 // indirect
	golang.org/x/text v0.41.0 // indirect
)

replace highlander => ../

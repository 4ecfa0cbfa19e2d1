module highlander/mysql

go 1.27.0

require (
	github.com/go-sql-driver/mysql v1.10.2 // GHSA-9qjq-77h9-895w
	highlander v0.0.0
)

require (
	filippo.io/edwards25519 v1.2.0 // indirect
	go.uber.org/goleak v1.3.0 // indirect
	golang.org/x/text v0.40.0 // indirect
)

replace highlander => ../

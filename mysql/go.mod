module highlander/mysql

go 1.26.0

require (
	github.com/go-sql-driver/mysql v1.11.0
	highlander v0.0.0-00010101000000-000000000000
)

require (
	filippo.io/edwards25519 v1.2.0 // indirect
	go.uber.org/goleak v1.3.0 // indirect
)

replace highlander => ../

module highlander/nats

go 1.26.0

require (
	github.com/nats-io/jwt/v2 v2.7.4
	github.com/nats-io/nats-server/v2 v2.11.8 // for tests; 2.11 is the oldest supported server
	github.com/nats-io/nats.go v1.54.0 // for Options.AllowMultipathTCP
	github.com/nats-io/nkeys v0.4.16
	highlander v0.0.0
)

require (
	github.com/google/go-tpm v0.9.5 // indirect
	github.com/klauspost/compress v1.20.0 // indirect
	github.com/minio/highwayhash v1.0.3 // indirect
	github.com/nats-io/nuid v1.0.1 // indirect
	go.uber.org/goleak v1.3.0 // indirect
	golang.org/x/crypto v0.57.0 // indirect
	golang.org/x/sys v0.48.0 // indirect
	golang.org/x/time v0.12.0 // indirect
)

replace highlander => ../

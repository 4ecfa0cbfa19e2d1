module highlander/redis

go 1.26.0

require (
	github.com/redis/go-redis/v9 v9.17.2 // IsAuthError is new in 9.17, which leaked connections before this patch
	highlander v0.0.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	go.uber.org/goleak v1.3.0 // indirect
)

replace highlander => ../

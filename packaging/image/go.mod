module highlander/packaging/image

go 1.27.0

require (
	github.com/opencontainers/go-digest v1.0.0
	github.com/opencontainers/image-spec v1.1.1
	golang.org/x/crypto/x509roots/fallback v0.0.0-20261222204925-9fdfd382df7f
	oras.land/oras-go/v2 v2.7.1
)

require golang.org/x/sync v0.25.0 // indirect

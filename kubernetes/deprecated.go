package kubernetes

import (
	"log/slog"
	"time"

	"highlander/store"
)

// DefaultTTL was the default TTL of earlier releases.
//
// Deprecated: The default is now 17 s, so that a child survives about 10 s without the API server.
// Pass no TTL to get it.
const DefaultTTL = 15 * time.Second

// Cluster is the type that New and Open return.
//
// Deprecated: Use [store.Cluster].
type Cluster = store.Cluster

// Option is a setting of New and Open.
//
// Deprecated: Use [store.Option].
type Option = store.Option

// WithName sets the first part of the node's name.
//
// Deprecated: Use [store.WithName].
func WithName(name string) store.Option { return store.WithName(name) }

// WithTTL sets how long a lease lasts without renewal.
//
// Deprecated: Use [store.WithTTL].
func WithTTL(ttl time.Duration) store.Option { return store.WithTTL(ttl) }

// WithLogger sets the logger.
//
// Deprecated: Use [store.WithLogger].
func WithLogger(log *slog.Logger) store.Option { return store.WithLogger(log) }

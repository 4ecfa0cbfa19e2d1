package postgres

import (
	"log/slog"
	"time"

	"highlander"
	"highlander/store"
)

// DefaultTTL is store.DefaultTTL.
//
// Deprecated: Use store.DefaultTTL.
const DefaultTTL = store.DefaultTTL

// Cluster is store.Cluster.
//
// Deprecated: Use store.Cluster.
type Cluster = store.Cluster

// Option is store.Option.
//
// Deprecated: Use store.Option.
type Option = store.Option

// Member is highlander.Member.
//
// Deprecated: Use highlander.Member.
type Member = highlander.Member

// WithName is store.WithName.
//
// Deprecated: Use store.WithName.
func WithName(name string) store.Option { return store.WithName(name) }

// WithTTL is store.WithTTL.
//
// Deprecated: Use store.WithTTL.
func WithTTL(ttl time.Duration) store.Option { return store.WithTTL(ttl) }

// WithLogger is store.WithLogger.
//
// Deprecated: Use store.WithLogger.
func WithLogger(log *slog.Logger) store.Option { return store.WithLogger(log) }

// WithoutProof is store.WithoutProof.
//
// Deprecated: Use store.WithoutProof.
func WithoutProof() store.Option { return store.WithoutProof() }

// Package storedriver is the driver of the clusters on a server.
package storedriver

import (
	"context"
	"io"

	"highlander/store"
)

// Func is the Open function of a server's package, as a driver. The command calls it directly, to
// pass options.
type Func func(url string, opts ...store.Option) (*store.Cluster, error)

// Open opens a cluster with the default options. It needs no context, as it does not connect.
func (open Func) Open(_ context.Context, url string) (io.Closer, error) {
	cluster, err := open(url)
	if err != nil {
		return nil, err
	}
	return cluster, nil
}

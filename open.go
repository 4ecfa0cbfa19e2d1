package highlander

import (
	"context"
	"errors"
	"fmt"

	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/driver"
)

// Open opens the cluster that url names, with this process as one of its nodes. As with
// [database/sql], the program imports the packages of the clusters that it supports:
//
//	import _ "highlander/postgres"
//
//	cluster, err := highlander.Open(ctx, os.Getenv("DATABASE_URL"))
//
// The URLs are the same as for the highlander command, and each package describes its parameters:
//
//	postgres://USER@HOST/DATABASE   package postgres; also "host=HOST dbname=DATABASE"
//	mysql://USER@HOST/DATABASE      package mysql; also "USER@tcp(HOST)/DATABASE"
//	etcd://HOST,HOST/PREFIX         package etcd
//	kubernetes://NAMESPACE          package kubernetes
//	nats://HOST,HOST/BUCKET         package nats
//	redis://HOST/DB                 package redis
//	gossip://IP:PORT?join=HOST      package gossip: the nodes themselves, without a server
//	gossip://                       package gossip: the processes of this machine
//	memory://                       package memory: only this process, which runs its own child
//
// An empty URL is an error, because an unset variable must not let every replica run the child. If
// a package is missing, the error names the import to add. No error contains a password.
//
// Open does not connect to a server. The node connects when it is first used, and logs and retries
// while the server cannot be reached or refuses it. To fail early on a wrong address or password,
// call [Cluster.Holders] with a deadline. That call only reads, so it succeeds with a login that
// could never take a lease. To stop the rollout of such a login, use the readiness probe of package
// ui, which passes only once the server has accepted a write.
//
// With gossip, Open blocks until the node has joined the other nodes, or has found none for
// 4 seconds. The context limits only Open: the cluster stays open after ctx has ended.
//
// Open one cluster for all singletons of a process, and close it after they have returned. The
// cluster makes its own connections, and logs to [log/slog.Default]. To use another logger, or a
// client that the program already has, call the cluster's package directly.
func Open(ctx context.Context, url string) (Cluster, error) {
	cluster, err := openURL(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("highlander: open the cluster's URL: %w", err)
	}
	return cluster, nil
}

func openURL(ctx context.Context, url string) (Cluster, error) {
	url, err := clusterurl.Clean(url)
	if err != nil {
		return nil, err
	}
	if url == "" {
		return nil, errors.New("it is empty; give one such as postgres://USER@HOST/DATABASE, gossip:// for the processes of this machine, or memory:// for a single instance")
	}
	d, err := driver.For(url)
	if err != nil {
		return nil, err
	}

	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	cluster, err := d.Open(ctx, url)
	if err != nil {
		return nil, err
	}
	return cluster.(Cluster), nil
}

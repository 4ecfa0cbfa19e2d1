package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/gossip"
)

// queryTimeout is how long the cluster may take for one answer.
const queryTimeout = 5 * time.Second

// withCluster calls use with the cluster that the user has named, until a signal.
func withCluster(cmd *cobra.Command, use func(context.Context, *cluster) error) error {
	c, err := clusterOf(cmd, quietLog)
	if err != nil {
		return err
	}
	if c.server != nil {
		defer func() { _ = c.server.Close() }()
	}
	return untilSignal(cmd.Context(), func(ctx context.Context) error { return use(ctx, c) })
}

// inspect returns what the cluster looks like now, without taking part in it.
func (c *cluster) inspect(ctx context.Context) (highlander.Report, error) {
	if c.server == nil {
		return query(ctx, c, func(ctx context.Context) (highlander.Report, error) {
			report, err := gossip.Inspect(ctx, c.gossip)
			return report, cmp.Or(errors.Unwrap(err), err) // without the name of the function
		})
	}
	// Inspect takes seconds if all nodes have died, so the time to connect is not taken from it.
	if _, err := query(ctx, c, c.server.Members); err != nil {
		return highlander.Report{}, err
	}
	return query(ctx, c, c.server.Inspect)
}

// coordinator returns the coordinator of an embedded cluster.
func (c *cluster) coordinator(ctx context.Context) (string, error) {
	return query(ctx, c, func(ctx context.Context) (string, error) {
		seen, err := gossip.Look(ctx, c.gossip)
		return seen.Coordinator, err
	})
}

// query calls ask with a time-out. Its error says where the cluster was looked for.
func query[T any](ctx context.Context, c *cluster, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, queryTimeout, fmt.Errorf("no answer within %v", queryTimeout))
	defer cancel()
	answer, err := ask(ctx)
	switch {
	case err == nil:
		return answer, nil
	case c.server == nil:
		return answer, fmt.Errorf("no node of the cluster answers at %s: %w", c.places(), plainError{err})
	}
	return answer, fmt.Errorf("%s: %w", withoutSecrets(c.url), plainError{err})
}

// places returns the addresses at which an embedded cluster is looked for, for an error.
func (c *cluster) places() string {
	named := append(slices.Clip(c.gossip.Join), c.gossip.Bind)
	return cmp.Or(strings.Trim(strings.Join(named, ", "), ", "), "127.0.0.1:7946 to 7977")
}

func findID(report highlander.Report, id string) (highlander.IDStatus, bool) {
	i := slices.IndexFunc(report.IDs, func(status highlander.IDStatus) bool { return status.ID == id })
	if i < 0 {
		return highlander.IDStatus{}, false
	}
	return report.IDs[i], true
}

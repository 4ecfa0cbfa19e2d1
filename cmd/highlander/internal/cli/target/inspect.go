package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/hooks"
)

const (
	// queryTimeout is how long an embedded cluster may take for one answer.
	queryTimeout = 5 * time.Second

	// inspectTimeout leaves time to watch silent nodes, and then to test a write on a distant server.
	inspectTimeout = 11 * time.Second
)

// Inspect returns what the cluster looks like now, without taking part in it.
func (c *Cluster) Inspect(ctx context.Context) (highlander.Report, error) {
	if c.server == nil {
		return query(ctx, c, queryTimeout, func(ctx context.Context) (highlander.Report, error) {
			report, err := gossip.Inspect(ctx, c.gossip)
			return report, cmp.Or(errors.Unwrap(err), err) // without the name of the function
		})
	}
	// Inspect takes seconds if all nodes have died, so the time to connect is not taken from it.
	if _, err := query(ctx, c, hooks.FirstAnswerTimeout, c.server.Members); err != nil {
		return highlander.Report{}, err
	}
	return query(ctx, c, inspectTimeout, c.server.Inspect)
}

// Coordinator returns the coordinator of an embedded cluster.
func (c *Cluster) Coordinator(ctx context.Context) (string, error) {
	return query(ctx, c, queryTimeout, func(ctx context.Context) (string, error) {
		seen, err := gossip.Look(ctx, c.gossip)
		return seen.Coordinator, err
	})
}

// query calls ask with a time-out. Its error says where the cluster was looked for.
func query[T any](ctx context.Context, c *Cluster, timeout time.Duration, ask func(context.Context) (T, error)) (T, error) {
	silence := fmt.Errorf("no answer within %v%s", timeout, proxyHint(c.url))
	if c.server != nil {
		silence = fmt.Errorf("the server is unreachable or hangs: %w", silence)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, silence)
	defer cancel()
	answer, err := ask(ctx)
	switch {
	case err == nil:
		return answer, nil
	case c.server != nil:
		return answer, fmt.Errorf("%s: %w%s", withoutSecrets(c.url), plainError{err}, passwordHint(c.url, err))
	case errors.As(err, new(interface{ Answered() })):
		err = fmt.Errorf("%s: %w", c.places(), plainError{err})
	default:
		err = fmt.Errorf("no node of the cluster answers at %s: %w", c.places(), plainError{err})
	}
	if c.url == "" {
		err = fmt.Errorf("%w; %s", err, namingHint(unitSettingsDir))
	}
	return answer, err
}

// Name names the cluster for people, without secrets.
func (c *Cluster) Name() string {
	if c.server != nil {
		return c.Server()
	}

	name := "embedded cluster"
	if c.gossip.Label != "" {
		name += " " + c.gossip.Label
	}
	if len(c.gossip.Join) == 0 && c.gossip.Bind == "" {
		return name + " of this machine"
	}
	return name + " at " + cmp.Or(strings.Join(c.gossip.Join, ", "), c.gossip.Bind)
}

// places returns the addresses at which an embedded cluster is looked for, for an error.
func (c *Cluster) places() string {
	named := append(slices.Clip(c.gossip.Join), c.gossip.Bind)
	return cmp.Or(strings.Trim(strings.Join(named, ", "), ", "), "127.0.0.1:7946 to 7977")
}

// FindID returns the status of an id in a report, and whether it is listed.
func FindID(report highlander.Report, id string) (highlander.IDStatus, bool) {
	i := slices.IndexFunc(report.IDs, func(status highlander.IDStatus) bool { return status.ID == id })
	if i < 0 {
		return highlander.IDStatus{}, false
	}
	return report.IDs[i], true
}

// Package target is the cluster that a command line names. A command joins it as a node, or
// inspects it and sends requests from outside, whether it is embedded or on a server.
package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/gossip"
	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/driver"
	"highlander/internal/connect/statehome"
	"highlander/internal/stores/storedriver"
	"highlander/store"
)

// Cluster is a cluster as the user has named it. It connects when it is first used.
type Cluster struct {
	source string         // where the user has named it, for errors
	url    string         // empty if the user has named none
	server *store.Cluster // nil: the nodes themselves keep the leases
	gossip gossip.Config  // without a server

	folderOwner statehome.Owner // see UseDefaultStateFolder
}

// Parse returns the cluster of a URL. An empty URL means gossip://. Source is the flag or variable
// that has the URL. The options are for a server, and override its URL.
func Parse(source, url string, log *slog.Logger, opts ...store.Option) (*Cluster, error) {
	url, err := clusterurl.Clean(url)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}

	c := &Cluster{source: source, url: url}
	if err := c.open(log, opts); err != nil {
		if url == "" { // only the key can be wrong, and its error names the variable
			return nil, plainError{err}
		}
		return nil, fmt.Errorf("%s: %w", source, plainError{err})
	}
	c.gossip.Logger = log
	return c, nil
}

// open sets the server, or else the configuration of an embedded cluster, which is not joined yet.
func (c *Cluster) open(log *slog.Logger, opts []store.Option) error {
	url := cmp.Or(c.url, "gossip://")
	if driver.PackageOf(url) == driver.Memory {
		return errors.New("memory:// exists only inside a Go program; for one host, use gossip://, or gossip://?state=DIR to keep the state across restarts")
	}
	d, err := driver.For(url)
	if err != nil {
		return err
	}

	if openServer, ok := d.(storedriver.Func); ok {
		// Commands outlive this process, so its death alone must not free their leases. Package
		// guard supplies a proof that includes them.
		c.server, err = openServer(url, append([]store.Option{store.WithLogger(log), store.WithoutProof()}, opts...)...)
	} else {
		c.gossip, err = gossip.ParseURL(url)
	}
	return err
}

// Source returns the flag or variable that has named the cluster.
func (c *Cluster) Source() string { return c.source }

// URL returns the cleaned URL. It may contain a password.
func (c *Cluster) URL() string { return c.url }

// Server returns the URL of the server without secrets, or "" for an embedded cluster.
func (c *Cluster) Server() string {
	if c.server == nil {
		return ""
	}
	return withoutSecrets(c.url)
}

// Expect returns how many members an embedded cluster should have, or zero.
func (c *Cluster) Expect() int { return c.gossip.Expect }

// HasQuorum reports whether the cluster is embedded, and its URL sets a quorum.
func (c *Cluster) HasQuorum() bool { return c.gossip.Quorum > 1 }

// CheckJobs returns an error if a node of this cluster must not run scheduled jobs.
func (c *Cluster) CheckJobs() error {
	if err := clusterurl.CheckQuorum(c.url, c.gossip.Bind, c.gossip.Advertise); err != nil {
		return fmt.Errorf("%s: %w", c.source, err)
	}
	return nil
}

// Patience returns how long the other nodes of an embedded cluster wait for this one. It is zero
// on a server.
func (c *Cluster) Patience() time.Duration { return c.gossip.Patience }

// SetDefaultPatience sets the patience of an embedded cluster, unless the URL has one.
func (c *Cluster) SetDefaultPatience(withoutQuorum, withQuorum time.Duration) {
	if c.HasQuorum() {
		c.gossip.Patience = cmp.Or(c.gossip.Patience, withQuorum)
	} else if c.server == nil {
		c.gossip.Patience = cmp.Or(c.gossip.Patience, withoutQuorum)
	}
}

// Close closes the connections of a cluster that was not joined.
func (c *Cluster) Close() {
	if c.server != nil {
		_ = c.server.Close()
	}
}

// Join takes part in the cluster. The options of the guard have the port or the session that it
// ends when this process was killed and its command is gone: only then do other nodes take over.
func (c *Cluster) Join(ctx context.Context) (joined highlander.Cluster, guarded guard.Options, err error) {
	if c.server != nil {
		guarded.Session = guard.Session{Server: c.url, Node: c.server.Node()}
		return c.server, guarded, nil
	}
	cfg := c.gossip
	port, err := cfg.Listen()
	if err != nil {
		return nil, guarded, plainError{err}
	}
	cfg.Port = port
	node, err := gossip.Join(statehome.WithOwner(ctx, c.folderOwner), cfg)
	if err != nil {
		return nil, guarded, plainError{err}
	}
	guarded.Port, err = port.File()
	return node, guarded, err
}

// plainError is an error of a cluster in one line, without the names of Go's packages and types.
type plainError struct{ error }

func (e plainError) Error() string {
	text := strings.Join(strings.Fields(e.error.Error()), " ") // some clients return several lines
	for _, prefix := range append(driver.Schemes(), "cluster URL") {
		text = strings.TrimPrefix(text, prefix+": ")
	}
	return strings.ReplaceAll(text, "Options.", "")
}

func (e plainError) Unwrap() error { return e.error }

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/gossip"
	"highlander/internal/clusterurl"
	"highlander/store"
)

const clusterEnv = "HIGHLANDER_CLUSTER"

const clusterUsage = `the cluster, a ` + "`URL`" + `: gossip://IP:PORT, postgres://USER@HOST/DATABASE,
mysql://USER@HOST/DATABASE, etcd://HOST:PORT/PREFIX, kubernetes://NAMESPACE,
nats://HOST:PORT/BUCKET or redis://HOST:PORT; without it the processes of this machine
form one (env ` + clusterEnv + `). "highlander help clusters" lists the parameters of each`

// cluster is a cluster as the user has named it. Until join or look is called, nobody is
// connected to it.
type cluster struct {
	source string         // where the user has named it, for errors
	url    string         // empty if the user has named none
	server *store.Cluster // nil: the nodes themselves keep the leases
	gossip gossip.Config  // without a server
}

func addClusterFlag(cmd *cobra.Command) { cmd.Flags().String("cluster", "", clusterUsage) }

// clusterOf returns the cluster of a command. It refuses an empty URL, which mostly comes
// from a variable that is not set: without a URL each machine would form a cluster of its own
// and run the command.
func clusterOf(cmd *cobra.Command, log *slog.Logger) (*cluster, error) {
	flag := cmd.Flags().Lookup("cluster")
	source, url, given := "--cluster", flag.Value.String(), flag.Changed
	if !given {
		if url, given = os.LookupEnv(clusterEnv); given {
			source = clusterEnv
		}
	}
	if !given {
		warnOfCutVariable(log)
	} else if clusterurl.Trim(url) == "" {
		return nil, usageErrorf("%s is empty; give a URL such as gossip://IP:PORT, or leave it out for a cluster of this machine", source)
	}
	return newCluster(source, url, log)
}

func newCluster(source, url string, log *slog.Logger) (*cluster, error) {
	url, err := clusterurl.Clean(url)
	if err != nil {
		return nil, usageErrorf("%s: %w", source, err)
	}
	c := &cluster{source: source, url: url}
	switch scheme := schemeOf(url); {
	case openServer[scheme] != nil:
		// The server would report this node dead when its connections end, but the command lives
		// a moment longer. The guard ends the session instead.
		c.server, err = openServer[scheme](url, store.WithLogger(log), store.WithoutProof())
	case scheme == "gossip":
		c.gossip, err = gossip.ParseURL(url)
	case scheme == "http" || scheme == "https":
		err = fmt.Errorf("%s:// does not say which server it is; for etcd, write etcd://%[1]s://HOST:2379", scheme)
	case !strings.Contains(url, "://") && strings.Contains(url, "@"):
		err = errors.New("it has to begin with a scheme, such as postgres:// or mysql://; a DSN of MySQL has the form USER:PASSWORD@tcp(HOST:PORT)/DATABASE")
	case url != "": // the error does not show the URL, which may have a password in it
		err = fmt.Errorf("it has to begin with %s://", strings.Join(schemes(), "://, "))
	}
	if err != nil {
		return nil, usageErrorf("%s: %w", source, plainError{err})
	}
	c.gossip.Logger = log
	return c, nil
}

// join takes part in the cluster. The options of the guard have the port or the session that it
// ends when this process was killed and its command is gone: only then do other nodes take over.
func (c *cluster) join(ctx context.Context) (joined highlander.Cluster, guarded guard.Options, err error) {
	if c.server != nil {
		guarded.Session = guard.Session{Server: c.url, Node: c.server.Node()}
		return c.server, guarded, nil
	}
	cfg := c.gossip
	port, err := gossip.Listen(cfg.Bind)
	if err != nil {
		return nil, guarded, plainError{err}
	}
	cfg.Port = port
	node, err := gossip.Join(ctx, cfg)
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
	for _, prefix := range append(schemes(), "cluster URL") {
		text = strings.TrimPrefix(text, prefix+": ")
	}
	return strings.ReplaceAll(text, "Options.", "")
}

func (e plainError) Unwrap() error { return e.error }

package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/target"
	"highlander/internal/clusterurl"
)

const clusterEnv = "HIGHLANDER_CLUSTER"

const clusterUsage = `the cluster, a ` + "`URL`" + `: gossip://IP:PORT, postgres://USER@HOST/DATABASE,
mysql://USER@HOST/DATABASE, etcd://HOST:PORT/PREFIX, kubernetes://NAMESPACE,
nats://HOST:PORT/BUCKET or redis://HOST:PORT; without it the processes of this machine
form one (env ` + clusterEnv + `). "highlander help clusters" lists the parameters of each`

func addClusterFlag(cmd *cobra.Command) { cmd.Flags().String("cluster", "", clusterUsage) }

// clusterOf returns the cluster of a command. It refuses an empty URL, which mostly comes
// from a variable that is not set: without a URL each machine would form a cluster of its own
// and run the command.
func clusterOf(cmd *cobra.Command, log *slog.Logger) (*target.Cluster, error) {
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
		return nil, cli.UsageErrorf("%s is empty; give a URL such as gossip://IP:PORT, or leave it out for a cluster of this machine", source)
	}
	return newCluster(source, url, log)
}

// newCluster parses a URL. Its errors are usage errors.
func newCluster(source, url string, log *slog.Logger) (*target.Cluster, error) {
	c, err := target.Parse(source, url, log)
	if err != nil {
		return nil, cli.UsageErrorf("%w", err)
	}
	return c, nil
}

// withCluster calls use with the cluster that the user has named, until a signal.
func withCluster(cmd *cobra.Command, use func(context.Context, *target.Cluster) error) error {
	c, err := clusterOf(cmd, quietLog)
	if err != nil {
		return err
	}
	defer c.Close()
	return untilSignal(cmd.Context(), func(ctx context.Context) error { return use(ctx, c) })
}

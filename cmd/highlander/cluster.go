package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/internal/connect/clusterurl"
	"highlander/store"
)

const (
	clusterEnv = "HIGHLANDER_CLUSTER"
	stateEnv   = "STATE_DIRECTORY" // systemd sets it for a unit with StateDirectory=
)

const clusterUsage = "the `URL` that all hosts share; see \"highlander help clusters\" (default: $" + clusterEnv + "); gossip:// is this machine alone"

func addClusterFlag(cmd *cobra.Command) { cmd.Flags().String("cluster", "", clusterUsage) }

// urlRemedy ends the errors about a URL that is missing or empty.
const urlRemedy = "give the URL that all hosts share, such as --cluster 'postgres://USER@HOST/DATABASE', or --cluster gossip:// for this machine alone"

// clusterOf returns the cluster of a command, which is gossip:// if the user has named none. It refuses an
// empty URL, which mostly comes from a shell variable that is not set.
func clusterOf(cmd *cobra.Command, log *slog.Logger, opts ...store.Option) (*target.Cluster, error) {
	flag := cmd.Flags().Lookup("cluster")
	source, url, given := "--cluster", flag.Value.String(), flag.Changed
	if !given {
		if url, given = os.LookupEnv(clusterEnv); given {
			source = clusterEnv
		}
	}
	if given && clusterurl.Trim(url) == "" {
		return nil, fmt.Errorf("%s is empty; %s", source, urlRemedy)
	}
	return target.Parse(source, url, log, opts...)
}

// withCluster calls use with the cluster that the user has named, until a signal.
func withCluster(cmd *cobra.Command, use func(context.Context, *target.Cluster) error) error {
	c, err := clusterOf(cmd, quietLog)
	if err != nil {
		return cli.UsageErrorf("%w", err)
	}
	defer c.Close()
	return untilSignal(cmd.Context(), func(ctx context.Context) error { return use(ctx, c) })
}

func newSchemaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the SQL that creates the lease table in PostgreSQL or MySQL",
		Long: `A node normally creates the table when it is missing. If the node's database user
may not create tables, have an administrator run this SQL. The user then needs
SELECT, INSERT, UPDATE and DELETE on the table, and in PostgreSQL also USAGE on its
schema. This command does not connect to the server.`,
		Example: `  highlander schema --cluster postgres://db/app | psql -h db -U postgres app
  highlander schema --cluster mysql://db/highlander | mysql -h db -p highlander`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := clusterOf(cmd, quietLog)
		if err != nil {
			return cli.UsageErrorf("%w", err)
		}
		sql, err := c.Schema()
		if err != nil {
			return cli.UsageErrorf("%w", err)
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), sql)
		return err
	}
	return cmd
}

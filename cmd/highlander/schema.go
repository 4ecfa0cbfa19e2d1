package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
)

func newSchemaCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the SQL that creates the table, for PostgreSQL or MySQL",
		Long: `Schema prints the SQL that creates the table of a cluster in PostgreSQL, MySQL or
MariaDB. Highlander runs it itself when the table is missing. If its user may not
create tables, have an administrator run the SQL and grant the rights that
docs/postgres.md or docs/mysql.md lists. Schema does not connect to the server.`,
		Example: `  highlander schema --cluster postgres://db.internal/jobs | psql -h db.internal -U postgres jobs
  highlander schema --cluster mysql://db.internal/jobs | mysql -h db.internal -u root -p jobs`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := clusterOf(cmd, quietLog)
		if err != nil {
			return err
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

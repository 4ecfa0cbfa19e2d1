package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"highlander/mysql"
	"highlander/postgres"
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
		sql, err := c.schema()
		if err != nil {
			return usageErrorf("%s: %w", c.source, plainError{err})
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), sql)
		return err
	}
	return cmd
}

func (c *cluster) schema() (string, error) {
	switch schemeOf(c.url) {
	case "postgres", "postgresql":
		return postgres.SchemaFor(c.url)
	case "mysql", "mariadb":
		table, err := mysql.Table(c.url)
		return mysql.Schema(table), err
	}
	return "", fmt.Errorf("only postgres:// and mysql:// have a schema; name the one to print, as in --cluster postgres://HOST/DATABASE")
}

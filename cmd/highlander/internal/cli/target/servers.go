package target

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/redis/go-redis/v9/logging"

	_ "highlander/etcd"
	"highlander/internal/connect/driver"
	_ "highlander/kubernetes"
	"highlander/mysql"
	_ "highlander/nats"
	"highlander/postgres"
	_ "highlander/redis"
	"highlander/store"
)

func init() { logging.Disable() } // the client of Redis writes each failure to standard error

// OpenStore opens the server on which a guard ends the session of its highlander.
func OpenStore(url string) (store.Store, error) {
	c, err := Parse("the guard's URL", url, slog.Default())
	if err != nil {
		return nil, err
	}
	return c.server.Store(), nil
}

// withoutSecrets removes the parameters, the user and the password from a valid URL.
func withoutSecrets(url string) string {
	if driver.PackageOf(url) == driver.Postgres { // its passwords may contain '?'
		return postgres.Redacted(url)
	}
	if mysql.IsDSN(url) {
		url = mysql.Redacted(url)
	}
	url, _, _ = strings.Cut(url, "?")
	scheme, rest, _ := strings.Cut(url, "://")
	return scheme + "://" + rest[strings.LastIndex(rest, "@")+1:] // the user, too: with NATS it may be a token
}

// Schema returns the SQL that creates the table of the cluster.
func (c *Cluster) Schema() (string, error) {
	sql, err := c.schema()
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.source, plainError{err})
	}
	return sql, nil
}

func (c *Cluster) schema() (string, error) {
	switch driver.PackageOf(c.url) {
	case driver.Postgres:
		return postgres.SchemaFor(c.url)
	case driver.MySQL:
		table, err := mysql.Table(c.url)
		return mysql.Schema(table), err
	}
	return "", fmt.Errorf("only postgres:// and mysql:// have a schema; name the one to print, as in --cluster postgres://HOST/DATABASE")
}

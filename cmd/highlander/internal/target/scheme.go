package target

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9/logging"

	"highlander/etcd"
	"highlander/kubernetes"
	"highlander/mysql"
	"highlander/nats"
	"highlander/postgres"
	"highlander/redis"
	"highlander/store"
)

// openServer opens the cluster on a server, by the scheme of its URL.
var openServer = map[string]func(url string, opts ...store.Option) (*store.Cluster, error){
	"postgres":   postgres.Open,
	"postgresql": postgres.Open,
	"mysql":      mysql.Open,
	"mariadb":    mysql.Open,
	"etcd":       etcd.Open,
	"etcds":      etcd.Open,
	"kubernetes": kubernetes.Open,
	"nats":       nats.Open,
	"tls":        nats.Open,
	"redis":      redis.Open,
	"rediss":     redis.Open,
	"valkey":     redis.Open,
	"valkeys":    redis.Open,
	"unix":       redis.Open,
}

func init() { logging.Disable() } // the client of Redis writes each failure to standard error

// OpenServer opens the cluster of a URL that names a server.
func OpenServer(url string, opts ...store.Option) (*store.Cluster, error) {
	return openServer[schemeOf(url)](url, opts...)
}

// OpenStore opens the server on which a guard ends the session of its highlander.
func OpenStore(url string) (store.Store, error) {
	c, err := OpenServer(url, store.WithoutProof())
	if err != nil {
		return nil, err
	}
	return c.Store(), nil
}

// Schemes are those of the URLs that name a cluster.
func Schemes() []string { return append([]string{"gossip"}, slices.Sorted(maps.Keys(openServer))...) }

// schemeOf returns the scheme of a URL without a variant such as +sentinel, or the scheme that
// a driver's own connection string stands for.
func schemeOf(url string) string {
	switch {
	case postgres.IsDSN(url):
		return "postgres"
	case mysql.IsDSN(url):
		return "mysql"
	}
	scheme, _, _ := strings.Cut(url, "://")
	scheme, _, _ = strings.Cut(scheme, "+")
	return scheme
}

// withoutSecrets removes the parameters, the user and the password from a valid URL.
func withoutSecrets(url string) string {
	if strings.HasPrefix(schemeOf(url), "postgres") { // its passwords may contain '?'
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
	switch schemeOf(c.url) {
	case "postgres", "postgresql":
		return postgres.SchemaFor(c.url)
	case "mysql", "mariadb":
		table, err := mysql.Table(c.url)
		return mysql.Schema(table), err
	}
	return "", fmt.Errorf("only postgres:// and mysql:// have a schema; name the one to print, as in --cluster postgres://HOST/DATABASE")
}

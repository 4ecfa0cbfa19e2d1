// Package driver is the registry behind highlander.Open and the command's --cluster. It knows
// which package serves which URL, and each package registers itself when it is imported.
package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"highlander/internal/base/release"
	"highlander/internal/connect/clusterurl"
)

// Driver opens the clusters of one package.
type Driver interface {
	// Open returns a highlander.Cluster, which this package cannot name: the root imports it.
	Open(ctx context.Context, url string) (io.Closer, error)
}

// Package is the directory of a cluster's package in the root module's path.
type Package string

// The packages that have a driver.
const (
	Etcd       Package = "etcd"
	Gossip     Package = "gossip"
	Kubernetes Package = "kubernetes"
	Memory     Package = "memory"
	MySQL      Package = "mysql"
	NATS       Package = "nats"
	Postgres   Package = "postgres"
	Redis      Package = "redis"
)

// packages has every scheme, also of packages that are not imported, so that an error can name them.
var packages = map[string]Package{
	"etcd":       Etcd,
	"etcds":      Etcd,
	"gossip":     Gossip,
	"kubernetes": Kubernetes,
	"mariadb":    MySQL,
	"memory":     Memory,
	"mysql":      MySQL,
	"nats":       NATS,
	"tls":        NATS,
	"postgres":   Postgres,
	"postgresql": Postgres,
	"redis":      Redis,
	"rediss":     Redis,
	"unix":       Redis,
	"valkey":     Redis,
	"valkeys":    Redis,
}

// drivers is written only while packages are initialized.
var drivers = map[Package]Driver{}

// Register makes the driver of a package available. Call it only from an init function.
func Register(p Package, d Driver) { drivers[p] = d }

// Schemes returns the schemes to offer to a user: gossip, then the others, sorted. It includes memory only
// if the program has that package, which the command does not.
func Schemes() []string {
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(packages)), func(scheme string) bool {
		return scheme == "gossip" || scheme == "memory" && drivers[Memory] == nil
	})
	return append([]string{"gossip"}, others...)
}

// PackageOf returns the package for a URL or DSN that [clusterurl.Clean] has returned, or "".
func PackageOf(url string) Package {
	switch {
	case clusterurl.IsPostgresDSN(url):
		return Postgres
	case clusterurl.IsMySQLDSN(url):
		return MySQL
	}
	scheme, _, _ := strings.Cut(schemeOf(url), "+") // a variant, as in redis+sentinel
	return packages[scheme]
}

// For returns the driver for a URL or DSN that [clusterurl.Clean] has returned. Its error shows
// no more of the URL than the scheme, as the rest may have a password.
func For(url string) (Driver, error) {
	p, scheme := PackageOf(url), schemeOf(url)
	switch {
	case drivers[p] != nil:
		return drivers[p], nil
	case p != "":
		return nil, fmt.Errorf("package %s is not in this program; add: import _ %q", p, release.Module()+"/"+string(p))
	case scheme == "http" || scheme == "https":
		return nil, fmt.Errorf("%s:// does not say which server it is; for etcd, write etcd://%[1]s://HOST:2379", scheme)
	case !strings.Contains(url, "://") && strings.Contains(url, "@"):
		return nil, errors.New("it has to begin with a scheme, such as postgres:// or mysql://; a DSN of MySQL has the form USER:PASSWORD@tcp(HOST:PORT)/DATABASE")
	}
	return nil, fmt.Errorf("it has to begin with %s://", strings.Join(Schemes(), "://, "))
}

// schemeOf returns the scheme of a URL, or "" if it has none.
func schemeOf(url string) string {
	return strings.TrimSuffix(clusterurl.Scheme.FindString(url), "://")
}

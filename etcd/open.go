package etcd

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/smallfile"
	"highlander/store"
)

const (
	// DefaultTTL is the TTL unless store.WithTTL or ttl= says otherwise. It is longer
	// than store.DefaultTTL, as etcd keeps a history of all renewals. With less than 6 s, a
	// change of etcd's leader may cost leases.
	DefaultTTL = 20 * time.Second

	// DefaultPrefix is what all keys begin with if no prefix is named.
	DefaultPrefix = "/highlander"
)

// New returns a cluster on a client of the program, which Close leaves open. All keys begin
// with the prefix, DefaultPrefix if empty; other prefixes are other clusters. Nothing is sent to
// etcd before the first call.
//
// Give the client all members as Endpoints. The cluster makes a connection of its own to one of
// them, with the client's settings, so that it can leave a member that hangs. If the program has
// replaced the client's KV or Watcher, the cluster uses those and the client's connections instead.
//
// The client's gRPC interceptors and stats handlers also see the cluster's connection, because clientv3
// cannot dial without them.
//
// Logins always use the client's connections. Set DialKeepAliveTime and DialKeepAliveTimeout, so
// that the client leaves a dead member. With a user on etcd 3.4, use [Open], because clientv3
// cannot renew an expired login there. [Open] also suits a small etcd better, because clientv3 logs in
// for each new watch, which delays the recovery from an overload.
func New(client *clientv3.Client, prefix string, opts ...store.Option) (*store.Cluster, error) {
	if client == nil || client.ActiveConnection() == nil {
		return nil, errors.New("the client is nil, or clientv3.New has not made it")
	}
	return newCluster(clientDialer{client}, prefix, store.Options{TTL: DefaultTTL}.With(opts...))
}

func newCluster(d dialer, prefix string, o store.Options) (*store.Cluster, error) {
	o.RenewInterval = cmp.Or(o.RenewInterval, o.TTL/4) // as seldom as is allowed: each renewal adds to etcd's history
	return store.New(newStore(d, prefix, o.Logger), o)
}

// Open returns the cluster of a URL, with a client of its own:
//
//	etcd://HOST:PORT,HOST:PORT/PREFIX?name=N&ttl=20s&ca-file=F&cert-file=F&key-file=F&user=U&password-file=F
//
// All parts but the first host are optional; the default port is 2379. A host may begin with
// http:// or https://, as the endpoints of etcdctl do. With a ca-file, a cert-file, https://
// or etcds://, the connection uses TLS, and the server is verified against the ca-file or the
// system's roots. An option overrides the URL. An error is a bad URL, option or file: nothing
// is sent to etcd before the first call.
func Open(url string, opts ...store.Option) (*store.Cluster, error) {
	o := store.Options{TTL: DefaultTTL}
	prefix, user, passwords := "", "", ""
	var files smallfile.TLS
	url, err := clusterurl.Clean(url)
	if err != nil {
		return nil, err
	}
	url, scheme, err := cutSchemes(url)
	if err != nil {
		return nil, err
	}
	u, hosts, err := clusterurl.ParseHosts("etcd://HOST:PORT,HOST:PORT/PREFIX?user=USER&password-file=FILE", url, "2379",
		clusterurl.String("name", &o.Name),
		clusterurl.TTL(&o.TTL),
		clusterurl.RideOut(&o.RideOut),
		clusterurl.Selector("prefix", &prefix), // in place of the path
		clusterurl.String("ca-file", &files.CA),
		clusterurl.String("cert-file", &files.Cert),
		clusterurl.String("key-file", &files.Key),
		clusterurl.String("user", &user),
		clusterurl.String("password-file", &passwords),
	)
	if err != nil {
		return nil, err
	}
	if path := strings.TrimRight(u.EscapedPath(), "/"); strings.Contains(path, "//") {
		return nil, fmt.Errorf("path %q has an empty part; is a variable empty? (a '/' that is meant is written %%2F)", path)
	}
	o = o.With(opts...)

	d := &urlDialer{}
	hasFiles := !files.IsZero()
	if hasFiles && scheme == plain {
		return nil, errors.New("ca-file and cert-file are for TLS, but a host begins with http://: write https://")
	}
	if hasFiles || scheme == secure {
		scheme = secure
		if d.tls, err = files.Source(&tls.Config{MinVersion: tls.VersionTLS12}); err != nil {
			return nil, err
		}
	}
	for _, host := range hosts {
		d.urls = append(d.urls, cmp.Or(scheme, plain)+host)
	}
	if d.options, err = loginOptions(user, passwords, cmp.Or(o.Logger, slog.Default())); err != nil {
		return nil, err
	}
	return newCluster(d, cmp.Or(prefix, u.Path), o)
}

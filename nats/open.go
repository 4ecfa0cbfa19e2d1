package nats

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/base/async"
	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/smallfile"
	"highlander/store"
)

// DefaultBucket is the bucket that has the leases if none is named.
const DefaultBucket = "highlander"

// DefaultTTL is how long a lease lasts without renewal, unless the URL or an option says otherwise.
// It is long enough for a child with the default Shutdown to keep running while the NATS servers
// elect a new leader, which takes up to 9 s.
const DefaultTTL = 18 * time.Second

// New returns a cluster that connects with the given options, such as nats.GetDefaultOptions() with a Url. It
// does not use one of the program's connections, because package nats reports too little when a connection
// breaks. The cluster does not connect before the first call. Timeout normally limits only the dial. If
// Dialer, CustomDialer or AllowMultipathTCP is set, Timeout also limits the login.
//
// The options may be the Opts of the program's connection. The cluster calls the callbacks that a login
// needs, such as UserJWT, but not the event handlers, such as ClosedCB or AsyncErrorCB.
//
// The leases are stored in the given bucket, or in DefaultBucket if its name is empty. Nodes that use
// different buckets form different clusters. A missing bucket is created with the given configuration and a
// history of 1.
func New(client nats.Options, bucket jetstream.KeyValueConfig, opts ...store.Option) (*store.Cluster, error) {
	return open(&dialer{options: client}, bucket, store.Options{}.With(opts...))
}

// Open returns the cluster of a URL:
//
//	nats://USER:PASSWORD@HOST:PORT,HOST:PORT/BUCKET?name=N&ttl=18s&replicas=3&password-file=F&creds-file=F&ca-file=F&cert-file=F&key-file=F
//
// All parts but the first host may be left out; a port that is left out is 4222. The hosts may
// also be a list of URLs, as in nats://a,nats://b. The connection is encrypted with tls://, a
// ca-file or a cert-file, and otherwise if the server demands it. An option overrides what the
// URL says. An error is a bad URL, option or file: nothing is connected to before the first call.
func Open(url string, opts ...store.Option) (*store.Cluster, error) {
	url, err := clusterurl.JoinList(url)
	if err != nil {
		return nil, err
	}
	scheme := "nats"
	if strings.HasPrefix(url, "tls://") {
		scheme = "tls"
	}

	client, bucket, o := nats.GetDefaultOptions(), jetstream.KeyValueConfig{}, store.Options{}
	client.Timeout = redial.Limit // for the dial
	var files smallfile.TLS
	var credentials credentialFiles
	u, hosts, err := clusterurl.ParseHosts(scheme+"://USER:PASSWORD@HOST:PORT,HOST:PORT/BUCKET", url, "4222",
		clusterurl.String("name", &o.Name),
		clusterurl.TTL(&o.TTL),
		clusterurl.RideOut(&o.RideOut),
		clusterurl.Param{Name: "replicas", Set: func(value string) (err error) {
			if bucket.Replicas, err = strconv.Atoi(value); err != nil || bucket.Replicas < 1 || bucket.Replicas > 5 {
				return fmt.Errorf("replicas=%s: 1 to 5 are allowed", value)
			}
			return nil
		}},
		clusterurl.String("password-file", &credentials.password),
		clusterurl.Param{Name: "creds-file", Set: func(path string) error {
			return nats.UserJWT(credsFile(path).jwt, credsFile(path).sign)(&client)
		}},
		clusterurl.String("ca-file", &files.CA),
		clusterurl.String("cert-file", &files.Cert),
		clusterurl.String("key-file", &files.Key),
	)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(credentials.useTLS(files), credentials.takeUser(u)); err != nil {
		return nil, err
	}
	o = o.With(opts...)
	if credentials.password != "" {
		if err := smallfile.CheckPassword(credentials.password, cmp.Or(o.Logger, slog.Default())); err != nil {
			return nil, err
		}
	}

	bucket.Bucket = strings.Trim(u.Path, "/")
	u.Path, u.RawQuery = "", ""
	for _, u.Host = range hosts {
		client.Servers = append(client.Servers, u.String())
	}
	return open(&dialer{options: client, files: credentials}, bucket, o)
}

var bucketName = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,100}$`)

func open(d *dialer, bucket jetstream.KeyValueConfig, o store.Options) (*store.Cluster, error) {
	bucket.Bucket = cmp.Or(bucket.Bucket, DefaultBucket)
	if !bucketName.MatchString(bucket.Bucket) {
		return nil, fmt.Errorf("bucket %q: 1 to 100 letters, digits, '-' and '_' are allowed", bucket.Bucket)
	}
	bucket.History, bucket.TTL, bucket.LimitMarkerTTL = 1, 0, markerTTL
	client := &d.options
	client.AllowReconnect, client.RetryOnFailedConnect = false, false // see connection
	client.PingInterval, client.MaxPingsOut = keepTime, 2             // see activeConn.ping
	removeHandlers(client)

	o.TTL = cmp.Or(o.TTL, DefaultTTL)
	o.Logger = async.Logger(cmp.Or(o.Logger, slog.Default())) // shared with the cluster, which flushes it
	s := &natsStore{
		bucket:     bucket,
		ttl:        o.TTL,
		log:        o.Logger,
		connecting: make(chan struct{}, 1),
		dialer:     d,
	}
	s.life, s.end = context.WithCancel(context.Background())
	s.logins, s.slow = redial.NewSharedLogin(s.login, (*connection).Close), redial.NewSlowConns((*connection).Close)
	return store.New(s, o)
}

// removeHandlers removes the program's event handlers, so that they are not called for the cluster's
// connections. The cluster replaces its connection after every fault, and many programs exit when a
// connection closes.
func removeHandlers(o *nats.Options) {
	o.ConnectedCB, o.DisconnectedCB, o.DisconnectedErrCB, o.ClosedCB = nil, nil, nil, nil
	o.ReconnectedCB, o.ReconnectErrCB, o.ReconnectToServerCB, o.CustomReconnectDelayCB = nil, nil, nil, nil
	o.DiscoveredServersCB, o.LameDuckModeHandler = nil, nil
	o.AsyncErrorCB = func(*nats.Conn, *nats.Subscription, error) {} // the default writes to stderr
}

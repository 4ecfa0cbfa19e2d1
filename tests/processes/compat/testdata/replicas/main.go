// Command replicas runs the nodes of a fail-over trial, or observes their server. The tests build it against
// the last release and this checkout.
//
// It reports on standard output, in lines of the form "event KIND NODE UNIX-MILLISECONDS".
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"net"
	"net/url"
	"strings"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	goredis "github.com/redis/go-redis/v9"

	"highlander"
	"highlander/etcd"
	"highlander/kubernetes"
	"highlander/mysql"
	"highlander/nats"
	"highlander/postgres"
	"highlander/redis"
	"highlander/store"
)

var (
	clusterURL = flag.String("url", "", "the cluster")
	copyFrom   = flag.String("copy-from", "", "without nodes, a cluster whose records are copied first")
	occupy     = flag.Int("occupy", 0, "without nodes, only hold this many PostgreSQL sessions")
	nameServer = flag.String("name-server", "", "the TCP address of the name server")
	ownClient  = flag.Bool("own-client", false, "pass a client to the store instead of the URL")
	ttl        = flag.Duration("ttl", store.DefaultTTL, "the TTL")
	rideOut    = flag.Duration("ride-out", 0, "how long a holder rides out an outage")
)

// main starts a node for each argument. Without arguments it observes the server.
func main() {
	flag.Parse()
	log.SetFlags(log.Lmicroseconds)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", *nameServer)
	}}

	for range *occupy {
		go func() { _, _ = must(sql.Open("pgx", *clusterURL)).Begin() }()
	}
	if flag.NArg() == 0 && *occupy == 0 {
		observe(must(open(*clusterURL)).Store())
	}
	for _, name := range flag.Args() {
		go serve(name)
		time.Sleep(*ttl / 4 / time.Duration(flag.NArg())) // spreads the renewals
	}
	select {}
}

func report(kind, node string) { fmt.Println("event", kind, node, time.Now().UnixMilli()) }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func serve(name string) {
	constructor := open
	if *ownClient {
		constructor = openWithClient
	}
	cluster := must(constructor(*clusterURL, store.WithName(name), store.WithTTL(*ttl), store.WithRideOut(*rideOut)))
	child := func(ctx context.Context) error {
		report("start", name)
		<-ctx.Done()
		report("stop", name)
		return ctx.Err()
	}
	for {
		log.Print(highlander.Wrap(cluster, highlander.ChildSpec{ID: "worker", Service: highlander.ServiceFunc(child)}).Serve(context.Background()))
	}
}

func open(rawURL string, opts ...store.Option) (*store.Cluster, error) {
	scheme, _, _ := strings.Cut(rawURL, ":")
	return map[string]func(string, ...store.Option) (*store.Cluster, error){
		"etcd": etcd.Open, "kubernetes": kubernetes.Open, "mysql": mysql.Open, "nats": nats.Open, "postgres": postgres.Open, "redis": redis.Open,
		"rediss": redis.Open,
	}[scheme](rawURL, opts...)
}

func openWithClient(rawURL string, opts ...store.Option) (*store.Cluster, error) {
	u := must(url.Parse(rawURL))
	params := u.Query()
	switch u.Scheme {
	case "postgres":
		u.RawQuery = "sslmode=disable"
		return postgres.NewDB(openDB("pgx", u.String()), params.Get("schema"), opts...)
	case "mysql":
		return mysql.New(openDB("mysql", fmt.Sprintf("%s@tcp(%s)%s", u.User, u.Host, u.Path)), params.Get("table"), opts...)
	}
	return redis.New(goredis.NewClient(&goredis.Options{Addr: u.Host}), "", opts...)
}

// openDB returns a pool with two idle connections, like the pool of a program that has already run queries.
func openDB(driver, dsn string) *sql.DB {
	db := must(sql.Open(driver, dsn))
	for range 2 {
		if conn, err := db.Conn(context.Background()); err == nil {
			defer conn.Close()
		}
	}
	return db
}

// observe reports each renewal that the server stores. With -copy-from, it first copies the records of that
// cluster to the server, which simulates replication.
func observe(s store.Store) {
	if *copyFrom != "" {
		source := must(open(*copyFrom)).Store()
		records := readAll(source)
		for i := range records {
			records[i].Revision = ""
		}
		readAll(s) // a store writes only after a read
		must(0, s.Swap(context.Background(), records...))
		must(0, source.Close())
	}

	for ; ; time.Sleep(100 * time.Millisecond) {
		log.Print(s.Watch(context.Background(), func(changes store.Changes) {
			if changes.All {
				report("watching", "-")
				return
			}
			for _, r := range changes.Records {
				session, isSession := strings.CutPrefix(r.Key, store.SessionPrefix)
				if isSession && strings.Contains(r.Value, `"beat"`) && !strings.Contains(r.Value, `"ended"`) {
					name, _, _ := strings.Cut(session, "-")
					report("renewal", name)
				}
			}
		}))
	}
}

func readAll(s store.Store) (records []store.Record) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	err := s.Watch(ctx, func(changes store.Changes) {
		if changes.All {
			records = changes.Records
			cancel()
		}
	})
	if ctx.Err() == nil {
		log.Fatal(err)
	}
	return records
}

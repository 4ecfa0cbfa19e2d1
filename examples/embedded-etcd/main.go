// Command embedded-etcd runs a child on one of three replicas and never on two, without
// a server: the replicas themselves are the three members of an etcd, and take their
// leases from it.
//
//	embedded-etcd -name a -members a=10.0.0.1,b=10.0.0.2,c=10.0.0.3
//
// The others differ in -name only. Without -members, all are on this machine, at
// 127.0.0.1 to 127.0.0.3. (macOS has the first one only: ifconfig lo0 alias 127.0.0.2)
//
// Two of the three must be up and reach each other; one that is alone ends its child.
// The data directory must survive a restart. A replica that has lost it cannot come
// back, nor can one with a new name take its place. Replace the member, and start it
// with -replace:
//
//	etcdctl --endpoints=10.0.0.2:2379 member list
//	etcdctl --endpoints=10.0.0.2:2379 member remove ID
//	etcdctl --endpoints=10.0.0.2:2379 member add a --peer-urls=http://10.0.0.1:2380
//
// Whoever reaches the ports 2379 and 2380 may write there: keep them in a network that
// you trust.
//
// At a take-over, the next child starts milliseconds after the old one has returned.
// When a replica was killed or cut off, it starts after the lease, 20 s. Send the token
// along with what the child writes, and refuse lower ones.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"highlander"
	"highlander/etcd"
	"highlander/store"
)

func main() {
	name := flag.String("name", "", "the `name` of this replica in -members")
	members := flag.String("members", "a=127.0.0.1,b=127.0.0.2,c=127.0.0.3", "`name=IP` of all three, the same for each")
	data := flag.String("data", "", "the `directory` for the data of this replica (default NAME.etcd)")
	replace := flag.Bool("replace", false, "begin as a member that etcdctl has added")
	flag.Parse()

	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = *name, cmp.Or(*data, *name+".etcd")
	cfg.LogLevel = "panic"             // "error" has four lines for each clean stop
	cfg.AutoCompactionRetention = "1h" // else the history of all renewals fills the quota
	if *replace {
		cfg.ClusterState = embed.ClusterStateFlagExisting
	}
	var peers, ips []string
	for member := range strings.SplitSeq(*members, ",") {
		name, ip, _ := strings.Cut(member, "=")
		peers, ips = append(peers, name+"=http://"+ip+":2380"), append(ips, ip)
		if name == cfg.Name {
			cfg.ListenClientUrls = []url.URL{{Scheme: "http", Host: ip + ":2379"}}
			cfg.ListenPeerUrls = []url.URL{{Scheme: "http", Host: ip + ":2380"}}
		}
	}
	cfg.AdvertiseClientUrls, cfg.AdvertisePeerUrls = cfg.ListenClientUrls, cfg.ListenPeerUrls
	cfg.InitialCluster = strings.Join(peers, ",")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := run(ctx, cfg, "etcd://"+strings.Join(ips, ",")); !errors.Is(err, highlander.ErrShutdown) {
		log.Fatal(err)
	}
}

// run is a member and a replica until ctx ends. The lease is released before the member
// stops.
func run(ctx context.Context, cfg *embed.Config, all string) error {
	member, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	defer member.Close()
	log.Print("waiting for a second member")
	select {
	case <-member.Server.ReadyNotify():
	case <-member.Server.StopNotify():
		return errors.New("etcd has ended; was this member removed from the cluster?")
	case <-ctx.Done():
		member.Server.Stop() // Close would wait until the member is ready
		return highlander.ErrShutdown
	}
	// The TTL, 20 s, is long enough for etcd to find another leader.
	cluster, err := etcd.Open(all, store.WithName(cfg.Name))
	if err != nil {
		return err
	}
	defer cluster.Close()
	child := highlander.ChildSpec{ID: "embedded-etcd", Service: highlander.ServiceFunc(tick)}
	// A child that goes on without its lease is ended with the process.
	return highlander.Wrap(cluster, child, highlander.WithBackoff(30*time.Second), highlander.WithExitOnOverrun()).Serve(ctx)
}

// tick is the child.
func tick(ctx context.Context) error {
	lease, _ := highlander.FromContext(ctx)
	for {
		select {
		case <-time.After(time.Second):
			fmt.Println("tick with token", lease.Token())
		case <-ctx.Done():
			return nil
		}
	}
}

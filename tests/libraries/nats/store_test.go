//go:build unix

package nats_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	neturl "net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/nats"
	"highlander/store"
	"highlander/store/storetest"
)

func openStore(t testing.TB, url string) store.Store {
	t.Helper()
	c, err := nats.Open(url)
	must(t, err)
	return c.Store()
}

// The user has no rights but those of docs/clusters/nats.md.
func TestStore(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	storetest.TestStore(t, func(t *testing.T) store.Store { return openStore(t, "nats://limited:secret@"+server.addr+"/leases") })
}

func TestErrorsSayWhatToChange(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	for url, want := range map[string]string{
		"nats://app:wrong@" + server.addr:                "Authorization Violation",
		"nats://limited:secret@" + server.addr + "/jobs": `Permissions Violation for Publish to "$JS.API.STREAM.INFO.KV_jobs"`,
	} {
		s := openStore(t, url)
		defer s.Close()
		err := s.Watch(t.Context(), func(store.Changes) {})
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", url, err, want)
		}
	}
}

// The server does not answer a write that it denies.
func TestDeniedWriteFailsBeforeItsDeadline(t *testing.T) {
	t.Parallel()
	server := startConfigured(t, servers.FreeAddr(), withJetStream,
		`authorization { users: [{user: reader, password: secret, permissions: {publish: {deny: "$KV.>"}}}] }`)
	s := openStore(t, "nats://reader:secret@"+server.addr)
	defer func() { must(t, s.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	if err := s.Swap(ctx, store.Record{Key: "a", Value: "new", Revision: "1"}); !errors.Is(err, fs.ErrPermission) || ctx.Err() != nil {
		t.Errorf("got %v, and the context's error is %v; want a denial before the deadline", err, ctx.Err())
	}
}

// Replicated buckets have errors of their own, and a Watch may read from a server that
// lags behind.
func TestStoreWithReplicas(t *testing.T) {
	t.Parallel()
	url := "nats://" + strings.Join(startServers(t, 3), ",") + "/leases?replicas=3"
	storetest.TestStore(t, func(t *testing.T) store.Store { return openStore(t, url) })
}

// By nats stream purge, while no node runs.
func TestWatchOfAnEmptiedBucketBegins(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	must(t, openStore(t, url(server.addr, "leases")).Swap(t.Context(), store.Record{Key: "a", Value: "old"}))
	stream, err := connect(t, "app:secret@"+server.addr).Stream(t.Context(), "KV_leases")
	must(t, err)
	must(t, stream.Purge(t.Context()))
	if all := storetest.First(t, openStore(t, url(server.addr, "leases"))); len(all.Records) > 0 {
		t.Errorf("a Watch tells of %+v", all)
	}
}

func TestBucketWithFewerReplicasThanAskedForIsRefused(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	storetest.First(t, openStore(t, url(server.addr, "leases")))
	s := openStore(t, url(server.addr, "leases")+"?replicas=3")
	want := `bucket "leases" is on 1 of the servers, and replicas=3 is asked for`
	if err := s.Watch(t.Context(), func(store.Changes) {}); !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// startServers runs a cluster of servers in this process. It returns when they have a leader: until
// then they do not answer all requests.
func startServers(t *testing.T, count int) (addrs []string) {
	t.Helper()
	suite.NeedCI(t)
	var routes []*neturl.URL // how they talk to each other
	for range count {
		routes = append(routes, &neturl.URL{Scheme: "nats", Host: servers.FreeAddr()})
	}
	var members []*server.Server
	for n, route := range routes {
		port, _ := strconv.Atoi(route.Port())
		s, err := server.NewServer(&server.Options{
			ServerName: fmt.Sprint("server-", n), Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true,
			JetStream: true, StoreDir: t.TempDir(),
			Cluster: server.ClusterOpts{Name: "test", Host: route.Hostname(), Port: port}, Routes: routes,
		})
		must(t, err)
		s.Start()
		t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
		members = append(members, s)
	}
	ready := func() (ready bool) {
		for _, s := range members {
			ready = ready || len(s.JetStreamClusterPeers()) == count // only the leader knows them
		}
		return ready && !slices.ContainsFunc(members, func(s *server.Server) bool { return !s.JetStreamIsCurrent() })
	}
	await(t, "the NATS servers have a leader", ready)
	for _, s := range members {
		addrs = append(addrs, s.Addr().String())
	}
	return addrs
}

func TestWhatTheServerForgotIsNoticed(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	s := openStore(t, url(server.addr, "leases"))
	storetest.First(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "a", Value: "kept"}))
	must(t, server.Crash())
	backup := t.TempDir()
	must(t, os.CopyFS(backup, os.DirFS(server.File("data"))))

	must(t, server.Start())
	if all := storetest.First(t, s); all.Forgot || len(all.Records) != 1 {
		t.Fatalf("after a restart Watch tells %+v", all)
	}
	must(t, s.Swap(t.Context(), store.Record{Key: "b", Value: "forgotten"}))
	storetest.First(t, s)
	must(t, server.Crash())
	must(t, os.RemoveAll(server.File("data")))
	must(t, os.CopyFS(server.File("data"), os.DirFS(backup)))
	must(t, server.Start())
	if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "late"}); err == nil {
		t.Error("Swap works before Watch has begun again")
	}
	if all := storetest.First(t, s); !all.Forgot {
		t.Errorf("after writes were forgotten Watch tells %+v", all)
	}
	if all := storetest.First(t, s); all.Forgot {
		t.Errorf("the Watch after that tells %+v", all)
	}
}

// Without a name, the bucket is the default one.
func TestNewTakesTheSettingsOfTheProgram(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	options := client.GetDefaultOptions()
	options.Url, options.User, options.Password = "nats://"+server.addr, "app", "secret"
	c, err := nats.New(options, jetstream.KeyValueConfig{}, store.WithLogger(suite.Logger()))
	must(t, err)
	defer c.Close()
	_, err = c.Acquire(t.Context(), "id", highlander.AcquireOptions{})
	must(t, err)
	if all := storetest.First(t, openStore(t, url(server.addr, nats.DefaultBucket))); len(all.Records) == 0 {
		t.Errorf("bucket %s has no records", nats.DefaultBucket)
	}
}

func TestURL(t *testing.T) {
	for url, want := range map[string]string{
		"nats://a,b:1/x?name=n&ttl=3s&replicas=3": "",
		"nats://u:p%40ss@[::1]:4222":              "",
		"http://a":                                "nats://USER:PASSWORD@HOST:PORT,HOST:PORT/BUCKET is allowed",
		"nats:///x":                               "nats://USER:PASSWORD@HOST:PORT,HOST:PORT/BUCKET is allowed",
		"nats://a,,b":                             `host "": HOST or HOST:PORT is allowed`,
		"nats://a:1,nats://b:2":                   "",
		"tls://a,tls://b/x":                       "",
		"nats://a,tls://b":                        "the URLs of a list must have the same scheme, user and password",
		"tls://a?cert-file=x":                     "cert-file and key-file are needed together",
		"tls://a?cert-file=x&key-file=y":          "cert-file: open x",
		"nats://a:x":                              `host "a:x": HOST or HOST:PORT is allowed`,
		"nats://a/x/y":                            `bucket "x/y": 1 to 100 letters, digits, '-' and '_' are allowed`,
		"nats://a?replicas=6":                     "replicas=6: 1 to 5 are allowed",
		"nats://a?replicas=x":                     "replicas=x: 1 to 5 are allowed",
		"nats://a?creds-file=/none":               "creds-file: open /none: no such file or directory",
		"nats://a?bucket=x":                       `unknown parameter "bucket"`,
		"nats://u:secret/1@a":                     "'@' is not allowed after the host",
	} {
		c, err := nats.Open(url)
		switch {
		case err == nil && want == "":
			must(t, c.Close())
		case err == nil || want == "" || !strings.HasPrefix(err.Error(), want):
			t.Errorf("%s: got the error %v, want %q", url, err, want)
		}
	}
}

package main

import (
	"errors"
	"log"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"

	natsserver "github.com/nats-io/nats-server/v2/server"

	"highlander/internal/test/servers"
)

// server is one that was started for the measurements.
type server struct {
	url   string // empty for the embedded cluster
	addr  string // host:port
	close func() error

	// urlAt returns the URL for another address. If it is nil, addr is replaced in url.
	urlAt func(addr string) (string, error)

	// urlOf returns the URL of a separate cluster on the server. The name has letters and digits.
	urlOf func(name string) string

	process  process
	isPolled bool

	// newTimeline, if it is set, makes the next start of the stopped server look like a fail-over.
	newTimeline func() error
}

// process is a server that can be frozen, and restarted with its data.
type process interface {
	Freeze() error
	Thaw() error
	Crash() error
	Start() error // returns when the server is ready
	PIDs() []int  // of all programs that make up the server, without their children
}

// maxConnections is enough for the largest crowd.
const maxConnections = "4000"

// appendingTo returns a server.urlOf that appends the name to a prefix.
func appendingTo(prefix string) func(string) string {
	return func(name string) string { return prefix + name }
}

// behindRelay starts a relay to the server, and returns the cluster URL that leads through it.
func (s *server) behindRelay() (*relay, string, error) {
	r, err := startRelay(s.addr)
	if err != nil {
		return nil, "", err
	}
	if s.urlAt == nil {
		return r, strings.Replace(s.url, s.addr, r.addr, 1), nil
	}
	url, err := s.urlAt(r.addr)
	if err != nil {
		r.close()
		return nil, "", err
	}
	return r, url, nil
}

func noServer() (*server, error) { return &server{close: func() error { return nil }}, nil }

// startPostgres starts a server that syncs each commit to its disk, as in production.
func startPostgres() (*server, error) {
	s, err := servers.StartPostgres("fsync=on", "max_connections="+maxConnections, "restore_command=false")
	if err != nil {
		return nil, err
	}
	// A recovery from the archive, which is empty, replays the server's own log and ends with a promotion.
	newTimeline := func() error { return os.WriteFile(s.File("data/recovery.signal"), nil, 0o644) }
	return &server{url: s.URL(), addr: s.Addr, close: s.Close, urlOf: appendingTo(s.URL() + "&schema="), process: s, newTimeline: newTimeline}, nil
}

// pooledPostgres is a server whose PgBouncer stays up during a restart.
type pooledPostgres struct {
	*servers.Postgres
	pooler *servers.PgBouncer
}

func (s pooledPostgres) PIDs() []int { return append(s.Postgres.PIDs(), s.pooler.PIDs()...) }

// startPgBouncer starts such a server behind a PgBouncer in transaction mode.
func startPgBouncer() (*server, error) {
	postgres, err := servers.StartPostgres("fsync=on")
	if err != nil {
		return nil, err
	}
	s, err := servers.StartPgBouncer(postgres, "max_client_conn = "+maxConnections)
	if err != nil {
		return nil, errors.Join(err, postgres.Close())
	}
	closeBoth := func() error { return errors.Join(s.Close(), postgres.Close()) }
	return &server{isPolled: true, url: s.URL(), addr: s.Addr, close: closeBoth, urlOf: appendingTo(s.URL() + "&schema="), process: pooledPostgres{postgres, s}}, nil
}

// startMySQL starts a server that syncs each commit to its disk, as in production.
func startMySQL() (*server, error) {
	sync := "--innodb-flush-method=fsync"
	if servers.IsMariaDB() {
		sync = "--skip-debug-no-sync"
	}
	s, err := servers.StartMySQL(sync, "--max-connections="+maxConnections)
	if err != nil {
		return nil, err
	}
	return &server{isPolled: true, url: s.URL(), addr: s.Addr, close: s.Close, urlOf: appendingTo(s.URL() + "?table="), process: s}, nil
}

// etcdSync has etcd sync each write to its disk.
const etcdSync = "--unsafe-no-fsync=false"

// startEtcd starts three members: each write waits for the disks of two, as in production.
func startEtcd() (*server, error) {
	s, err := servers.StartEtcd(3, etcdSync)
	if err != nil {
		return nil, err
	}
	urlAt := func(addr string) (string, error) { return "etcd://" + addr, nil }
	return &server{url: s.URL(), addr: s.Members[0].Addr, close: s.Close, urlAt: urlAt, urlOf: appendingTo(s.URL() + "/"), process: s}, nil
}

func startKubernetes() (*server, error) {
	s, err := servers.StartKubernetes(etcdSync)
	if err != nil {
		return nil, err
	}
	urlAt := func(addr string) (string, error) {
		kubeconfig := s.File("kubeconfig-" + addr)
		return servers.KubernetesURL("default", kubeconfig), servers.WriteKubeconfig(kubeconfig, addr, s.Token, "default")
	}
	urlOf := func(name string) string { return strings.Replace(s.URL(), "?", "/"+name+"?", 1) }
	return &server{url: s.URL(), addr: s.Addr, close: s.Close, urlAt: urlAt, urlOf: urlOf, process: s}, nil
}

// startRedis starts a server that syncs each write as docs/clusters/redis.md recommends it.
func startRedis() (*server, error) {
	s, err := servers.StartRedis("--appendfsync", "always")
	if err != nil {
		return nil, err
	}
	return &server{url: s.URL(), addr: s.Addr, close: s.Close, urlOf: appendingTo(s.URL() + "?prefix="), process: s}, nil
}

// natsMode is the first argument of a process that is a NATS server. Its address, its
// directory and more configuration follow.
const natsMode = "__nats"

// startNATS starts this binary as a server, which syncs each write as docs/clusters/nats.md
// recommends it.
func startNATS() (*server, error) { return startNATSWith("") }

func startNATSWith(config string) (*server, error) {
	addr := servers.FreeAddr()
	command := func(p *servers.Process) (*exec.Cmd, error) {
		p.Kill = syscall.SIGTERM
		exe, err := os.Executable()
		return exec.Command(exe, natsMode, addr, p.File("data"), config), err
	}
	isReady := func(p *servers.Process) bool { return strings.Contains(p.LogTail(4000), "Server is ready") }
	s, err := servers.Start("nats", command, isReady)
	if err != nil {
		return nil, err
	}
	url := "nats://" + addr
	return &server{url: url, addr: addr, close: s.Close, urlOf: appendingTo(url + "/"), process: s}, nil
}

// natsMain runs the server in a process that startNATS has started, and does not return then.
func natsMain() {
	if len(os.Args) != 5 || os.Args[1] != natsMode {
		return
	}
	addr := netip.MustParseAddrPort(os.Args[2])
	options := &natsserver.Options{Host: addr.Addr().String(), Port: int(addr.Port()), JetStream: true, StoreDir: os.Args[3], SyncAlways: true}
	if config := os.Args[4]; config != "" {
		if err := options.ProcessConfigString(config); err != nil {
			log.Fatal(err)
		}
	}
	s, err := natsserver.NewServer(options)
	if err != nil {
		log.Fatal(err)
	}
	s.ConfigureLogger()
	s.Start()
	s.WaitForShutdown()
	os.Exit(0)
}

package main

import (
	"errors"
	"os"
	"strings"
	"time"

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
	s, err := servers.StartPostgres("fsync=on", "max_connections=400")
	if err != nil {
		return nil, err
	}
	return &server{url: s.URL(), addr: s.Addr, close: s.Close}, nil
}

// startPgBouncer starts such a server behind a PgBouncer in transaction mode.
func startPgBouncer() (*server, error) {
	postgres, err := servers.StartPostgres("fsync=on")
	if err != nil {
		return nil, err
	}
	s, err := servers.StartPgBouncer(postgres)
	if err != nil {
		return nil, errors.Join(err, postgres.Close())
	}
	return &server{url: s.URL(), addr: s.Addr, close: func() error { return errors.Join(s.Close(), postgres.Close()) }}, nil
}

// startMySQL starts a server that syncs each commit to its disk, as in production.
func startMySQL() (*server, error) {
	sync := "--innodb-flush-method=fsync"
	if servers.IsMariaDB() {
		sync = "--skip-debug-no-sync"
	}
	s, err := servers.StartMySQL(sync)
	if err != nil {
		return nil, err
	}
	return &server{url: s.URL(), addr: s.Addr, close: s.Close}, nil
}

// startEtcd starts three members: each write waits for the disks of two, as in production.
func startEtcd() (*server, error) {
	s, err := servers.StartEtcd(3)
	if err != nil {
		return nil, err
	}
	urlAt := func(addr string) (string, error) { return "etcd://" + addr, nil }
	return &server{url: s.URL(), addr: s.Members[0].Addr, close: s.Close, urlAt: urlAt}, nil
}

func startKubernetes() (*server, error) {
	s, err := servers.StartKubernetes()
	if err != nil {
		return nil, err
	}
	urlAt := func(addr string) (string, error) {
		kubeconfig := s.File("kubeconfig-" + addr)
		return servers.KubernetesURL("default", kubeconfig), servers.WriteKubeconfig(kubeconfig, addr, s.Token, "default")
	}
	return &server{url: s.URL(), addr: s.Addr, close: s.Close, urlAt: urlAt}, nil
}

// startRedis starts a server that syncs each write as docs/redis.md recommends it.
func startRedis() (*server, error) {
	s, err := servers.StartRedis()
	if err != nil {
		return nil, err
	}
	return &server{url: s.URL(), addr: s.Addr, close: s.Close}, nil
}

type natsServer struct {
	*natsserver.Server
	dir string
}

// startNATS starts a server in this process, which syncs each write as docs/nats.md
// recommends it.
func startNATS() (*server, error) {
	dir, err := os.MkdirTemp("", "highlander-nats-*")
	if err != nil {
		return nil, err
	}
	s, err := natsserver.NewServer(&natsserver.Options{Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: dir, SyncAlways: true, NoSigs: true})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	s.Start()
	started := natsServer{s, dir}
	if !s.ReadyForConnections(10 * time.Second) {
		return nil, errors.Join(errors.New("the NATS server is not ready"), started.Close())
	}
	return &server{url: s.ClientURL(), addr: s.Addr().String(), close: started.Close}, nil
}

func (s natsServer) Close() error {
	s.Shutdown()
	s.WaitForShutdown()
	return os.RemoveAll(s.dir)
}

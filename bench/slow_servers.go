package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	goredis "github.com/redis/go-redis/v9"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
)

// slowServers start the server of each cluster.
var slowServers = map[string]func(*slowServer) error{
	"postgres":   func(s *slowServer) error { _, err := s.startPostgres(); return err },
	"pgbouncer":  (*slowServer).startPgBouncer,
	"mysql":      (*slowServer).startMySQL,
	"etcd":       (*slowServer).startEtcd,
	"kubernetes": (*slowServer).startKubernetes,
	"nats":       (*slowServer).startNATS,
	"redis":      (*slowServer).startRedis,
}

// slowServer is a server with TLS and a password, so that a login costs what it does in production.
type slowServer struct {
	ctx       context.Context
	cert, key string // files, for the address of a proxy
	closers   []func() error

	addr    string
	urlAt   func(addr string) (string, error)
	process process

	fill         func() error // refuses new connections from now on, even if others are closed
	lock, unlock func() error // the table; nil if there is none

	// addReplica makes each commit of PostgreSQL wait for a round trip to a replica.
	addReplica func() (setRoundTrip func(time.Duration), err error)
}

func startSlowServer(ctx context.Context, start func(*slowServer) error) (*slowServer, error) {
	dir, err := os.MkdirTemp("", "highlander-bench-*")
	if err != nil {
		return nil, err
	}
	s := &slowServer{ctx: ctx}
	s.atClose(func() error { return os.RemoveAll(dir) })
	s.cert, s.key, err = servers.WriteSelfSigned(dir, "127.0.0.1")
	if err == nil {
		err = start(s)
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *slowServer) atClose(f func() error) { s.closers = append(s.closers, f) }

func (s *slowServer) close() (err error) {
	for _, f := range slices.Backward(s.closers) {
		err = errors.Join(err, f())
	}
	return err
}

func (s *slowServer) newProxy() (*netproxy.Proxy, error) { return s.proxyTo(s.addr) }

func (s *slowServer) proxyTo(addr string) (*netproxy.Proxy, error) {
	proxy, err := netproxy.New(addr)
	if err == nil {
		s.atClose(func() error { proxy.Close(); return nil })
	}
	return proxy, err
}

// serves records the server that the nodes connect to. The URL contains addr.
func (s *slowServer) serves(p process, addr, url string) {
	s.process, s.addr = p, addr
	s.urlAt = func(proxy string) (string, error) { return strings.Replace(url, addr, proxy, 1), nil }
}

// fillByRelay puts a relay in front of a server whose limit of connections cannot be lowered.
func (s *slowServer) fillByRelay() error {
	r, err := startRelay(s.addr)
	if err != nil {
		return err
	}
	s.atClose(func() error { r.close(); return nil })
	s.addr, s.fill = r.addr, r.listener.Close
	return nil
}

// securePostgres runs in the data directory, with the certificate and the key as its arguments.
const securePostgres = `cp "$1" server.crt; cp "$2" server.key; chown --reference=. server.crt server.key
echo 'ssl = on' >>postgresql.conf
echo 'host replication postgres 127.0.0.0/8 trust' >>pg_hba.conf`

func requireTLS(url string) string {
	return strings.Replace(url, "sslmode=disable", "sslmode=require", 1)
}

func (s *slowServer) startPostgres() (*servers.Postgres, error) {
	server, err := servers.StartPostgres()
	if err != nil {
		return nil, err
	}
	s.atClose(server.Close)
	secure := exec.Command("sh", "-ec", securePostgres, "sh", s.cert, s.key)
	secure.Dir, secure.Stderr = server.File("data"), os.Stderr
	if err := errors.Join(secure.Run(), server.Restart()); err != nil {
		return nil, err
	}
	s.serves(server, server.Addr, requireTLS(server.URL()))

	admin, err := s.connectPostgres(server.AdminURL())
	s.fill = func() error { return admin("alter role " + servers.PostgresUser + " connection limit 0") }
	s.lock = func() error { return admin("begin; lock table highlander.records") }
	s.unlock = func() error { return admin("rollback") }
	s.addReplica = func() (func(time.Duration), error) {
		proxy, err := s.receiveWAL(server.Addr)
		if err != nil {
			return nil, err
		}
		return proxy.SetRoundTrip, errors.Join(admin("alter system set synchronous_standby_names = '*'"), admin("select pg_reload_conf()"))
	}
	return server, err
}

// connectPostgres returns a function that runs statements on one connection.
func (s *slowServer) connectPostgres(url string) (func(string) error, error) {
	conn, err := pgconn.Connect(s.ctx, url)
	if err != nil {
		return nil, err
	}
	s.atClose(func() error { _ = conn.Close(s.ctx); return nil })
	return func(query string) error { return conn.Exec(s.ctx, query).Close() }, nil
}

// receiveWAL starts pg_receivewal, which confirms commits as a replica does, behind a proxy.
func (s *slowServer) receiveWAL(addr string) (*netproxy.Proxy, error) {
	proxy, err := s.proxyTo(addr)
	if err != nil {
		return nil, err
	}
	replica, err := servers.Start("replica", func(p *servers.Process) (*exec.Cmd, error) {
		return exec.Command("env", "LC_ALL=C", "pg_receivewal", "--synchronous", "--verbose", "-D", p.File(""), "-d", "postgres://postgres@"+proxy.Addr()), nil
	}, func(p *servers.Process) bool { return strings.Contains(p.LogTail(4000), "starting log streaming") })
	if err != nil {
		return nil, err
	}
	s.atClose(replica.Close)
	return proxy, nil
}

func (s *slowServer) startPgBouncer() error {
	server, err := s.startPostgres()
	if err != nil {
		return err
	}
	pooler, err := servers.StartPgBouncer(server, "client_tls_sslmode = require",
		"client_tls_cert_file = "+server.File("data/server.crt"), "client_tls_key_file = "+server.File("data/server.key"))
	if err != nil {
		return err
	}
	s.atClose(pooler.Close)
	url := requireTLS(pooler.URL())
	s.serves(pooledPostgres{server, pooler}, pooler.Addr, url)
	console, err := s.connectPostgres(url + "&dbname=pgbouncer")
	s.fill = func() error { return console("set max_client_conn = 1") }
	return err
}

func (s *slowServer) startMySQL() error {
	server, err := servers.StartMySQL("--ssl-cert="+s.cert, "--ssl-key="+s.key)
	if err != nil {
		return err
	}
	s.atClose(server.Close)
	s.serves(server, server.Addr, server.URL()+"?ca-file="+s.cert)

	db, err := sql.Open("mysql", server.AdminDSN())
	if err != nil {
		return err
	}
	s.atClose(db.Close)
	const lowestLimit = 10 // of MariaDB
	var admin *sql.Conn
	for range lowestLimit {
		if admin, err = db.Conn(s.ctx); err != nil {
			return err
		}
		s.atClose(admin.Close)
	}
	statement := func(query string) func() error {
		return func() error { _, err := admin.ExecContext(s.ctx, query); return err }
	}
	s.fill = statement(fmt.Sprint("set global max_connections = ", lowestLimit))
	s.lock, s.unlock = statement("lock tables highlander_records write"), statement("unlock tables")
	return nil
}

func (s *slowServer) startRedis() error {
	addr := servers.FreeAddr()
	host, port, _ := net.SplitHostPort(addr)
	server, err := servers.StartRedis("--bind", host, "--port", "0", "--tls-port", port, "--requirepass", "secret",
		"--tls-cert-file", s.cert, "--tls-key-file", s.key, "--tls-auth-clients", "no")
	if err != nil {
		return err
	}
	s.atClose(server.Close)
	s.serves(server, addr, "rediss://:secret@"+addr+"?ca-file="+s.cert)
	admin := goredis.NewClient(&goredis.Options{Network: "unix", Addr: server.Socket(), Password: "secret"})
	s.atClose(admin.Close)
	s.fill = func() error { return admin.ConfigSet(s.ctx, "maxclients", "1").Err() }
	return nil
}

func (s *slowServer) startEtcd() error {
	server, err := servers.StartEtcd(1, "--bcrypt-cost=10") // etcd's default
	if err != nil {
		return err
	}
	s.atClose(server.Close)
	addr := servers.FreeAddr()
	if err := server.Members[0].ServeTLS(addr, s.cert, s.key); err != nil {
		return err
	}
	password := server.Members[0].File("password")
	s.serves(server, addr, fmt.Sprintf("etcd://%s?ca-file=%s&cert-file=%[2]s&key-file=%s&user=root&password-file=%s", addr, s.cert, s.key, password))

	admin, err := clientv3.New(clientv3.Config{Endpoints: server.Endpoints(), Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	_, userErr := admin.UserAdd(s.ctx, "root", "secret")
	_, roleErr := admin.UserGrantRole(s.ctx, "root", "root")
	_, enableErr := admin.AuthEnable(s.ctx)
	return errors.Join(userErr, roleErr, enableErr, admin.Close(), os.WriteFile(password, []byte("secret"), 0o600), s.fillByRelay())
}

func (s *slowServer) startKubernetes() error {
	server, err := startKubernetes()
	if err != nil {
		return err
	}
	s.atClose(server.close)
	s.process, s.addr, s.urlAt = server.process, server.addr, server.urlAt
	return s.fillByRelay()
}

func (s *slowServer) startNATS() error {
	server, err := startNATSWith(fmt.Sprintf("tls {cert_file: %q, key_file: %q}\nauthorization {user: app, password: secret}", s.cert, s.key))
	if err != nil {
		return err
	}
	s.atClose(server.close)
	s.serves(server.process, server.addr, "nats://app:secret@"+server.addr+"?ca-file="+s.cert)
	return s.fillByRelay()
}

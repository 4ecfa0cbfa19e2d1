package compat

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// site describes where one cluster stores its records: on an old primary, and on that primary's successor.
type site struct {
	oldAddr, newAddr string
	urlAt            func(addr string) string

	// These functions cause faults on the old primary that affect only this cluster. They are nil for servers
	// without a primary.
	stopCommits    func(until time.Time) (resume func())
	fill           func()
	rotatePassword func()
}

// siteMaker returns a new site on servers that many trials share.
type siteMaker func(*testing.T, failOver) site

var startSites = map[string]func(*testing.T) siteMaker{
	"etcd": startEtcdSites, "kubernetes": startKubernetesSites, "mysql": startMySQLSites,
	"nats": startNATSSites, "postgres": startPostgresSites, "redis": startRedisSites,
}

var siteCount atomic.Int64

func newSiteName() string { return fmt.Sprint("site", siteCount.Add(1)) }

// startServer runs a server until the test ends.
func startServer[S io.Closer](t *testing.T, start func(...string) (S, error), args ...string) S {
	t.Helper()
	server, err := start(args...)
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	return server
}

func administer(t *testing.T, program string, args ...string) {
	t.Helper()
	_, err := output(".", program, args...)
	must(t, err)
}

// writeCertificate returns the files of a certificate that the nodes do not verify.
func writeCertificate(t *testing.T, dir string) (cert, key string) {
	cert, key, err := servers.WriteSelfSigned(dir, "127.0.0.1")
	must(t, err)
	return cert, key
}

// offerTLS reconfigures a running server so that it also accepts TLS connections.
func offerTLS(t *testing.T, server *servers.Postgres) {
	cert, key := writeCertificate(t, server.File("data"))
	administer(t, "chown", "--reference", server.File("data"), cert, key)
	administer(t, "psql", "-X", server.AdminURL(), "-c", "alter system set ssl_cert_file = '"+cert+"'",
		"-c", "alter system set ssl_key_file = '"+key+"'", "-c", "alter system set ssl = on", "-c", "select pg_reload_conf()")
}

func startPostgresSites(t *testing.T) siteMaker {
	servers.Need(t, "postgres")
	old, successor := startServer(t, servers.StartPostgres, "max_connections=1500"), startServer(t, servers.StartPostgres, "max_connections=1500")
	offerTLS(t, old)
	return func(t *testing.T, f failOver) site {
		name, user, sslMode := newSiteName(), servers.PostgresUser, "disable"
		if f.usesTLS() {
			sslMode = "require"
		}
		exec := func(sql string) { administer(t, "psql", "-X", old.AdminURL(), "-c", sql) }
		if f.needsOwnUser() {
			user = name
			exec("create role " + user + " login password 'secret' in role app")
		}
		return site{
			oldAddr: old.Addr, newAddr: successor.Addr,
			urlAt: func(addr string) string {
				return "postgres://" + user + ":secret@" + addr + "/app?sslmode=" + sslMode + "&schema=" + name
			},
			// Like the wait for a synchronous replica, a deferred trigger is exempt from statement_timeout.
			stopCommits: func(until time.Time) func() {
				exec(fmt.Sprintf(`create function %[1]s.wait() returns trigger language plpgsql as 'begin perform pg_sleep_until(to_timestamp(%[2]d / 1000.0)); return null; end';
					create constraint trigger wait after insert or update on %[1]s.records initially deferred for each row execute function %[1]s.wait()`, name, until.UnixMilli()))
				return func() {}
			},
			fill:           func() { exec("alter role " + user + " connection limit 0") },
			rotatePassword: func() { exec("alter role " + user + " password 'rotated'") },
		}
	}
}

func startMySQLSites(t *testing.T) siteMaker {
	servers.Need(t, servers.MySQLProgram())
	cert, key := writeCertificate(t, t.TempDir())
	args := []string{"--max-connections=1500", "--connect-timeout=60", "--ssl-cert=" + cert, "--ssl-key=" + key}
	old, successor := startServer(t, servers.StartMySQL, args...), startServer(t, servers.StartMySQL, args...)
	return func(t *testing.T, f failOver) site {
		name, user, params := newSiteName(), servers.MySQLUser, ""
		if f.usesTLS() {
			params = "&tls=skip-verify"
		}
		exec := func(sql string) {
			administer(t, "mariadb", "--no-defaults", "-uroot", "-S", old.Socket(), "app", "-e", sql)
		}
		if f.needsOwnUser() {
			user = name
			exec("create user " + user + " identified by 'secret' with max_user_connections 100; grant all on app.* to " + user)
		}
		return site{
			oldAddr: old.Addr, newAddr: successor.Addr,
			urlAt: func(addr string) string { return "mysql://" + user + ":secret@" + addr + "/app?table=" + name + params },
			stopCommits: func(until time.Time) func() {
				// Sleep in short steps: the server aborts a long sleep when its client disconnects, and would
				// then commit.
				const trigger = "create trigger %[1]s_%[2]s before %[2]s on %[1]s for each row while unix_timestamp(sysdate(3)) < %[3]d / 1000 do do sleep(0.1); end while//\n"
				exec("delimiter //\n" + fmt.Sprintf(trigger, name, "insert", until.UnixMilli()) + fmt.Sprintf(trigger, name, "update", until.UnixMilli()))
				return func() {}
			},
			fill:           func() { exec("alter user " + user + " with max_user_connections 1") },
			rotatePassword: func() { exec("alter user " + user + " identified by 'rotated'") },
		}
	}
}

// startRedisSites gives each site its own servers, because Redis has no limits for single users.
func startRedisSites(t *testing.T) siteMaker {
	servers.Need(t, "redis-server")
	cert, key := writeCertificate(t, t.TempDir())
	return func(t *testing.T, f failOver) site {
		if f.usesTLS() {
			return startRedisSiteWithTLS(t, cert, key)
		}
		old, successor := startServer(t, servers.StartRedis), startServer(t, servers.StartRedis)
		set := func(name, value string) { administer(t, "redis-cli", "-s", old.Socket(), "config", "set", name, value) }
		return site{
			oldAddr: old.Addr, newAddr: successor.Addr,
			urlAt: func(addr string) string { return "redis://" + addr },
			stopCommits: func(time.Time) func() {
				set("min-replicas-to-write", "1")
				return func() { set("min-replicas-to-write", "0") }
			},
			fill: func() { set("maxclients", "1") },
		}
	}
}

// startRedisSiteWithTLS returns a site with a password and without a successor.
func startRedisSiteWithTLS(t *testing.T, cert, key string) site {
	host, port, _ := strings.Cut(servers.FreeAddr(), ":")
	server := startServer(t, servers.StartRedis, "--bind", host, "--port", "0", "--tls-port", port,
		"--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no", "--requirepass", "secret")
	return site{
		oldAddr: host + ":" + port,
		urlAt:   func(addr string) string { return "rediss://:secret@" + addr + "?skip_verify=true" },
		rotatePassword: func() {
			administer(t, "redis-cli", "-s", server.Socket(), "-a", "secret", "config", "set", "requirepass", "rotated")
		},
	}
}

func startEtcdSites(t *testing.T) siteMaker { return startSitesByURL(t, "etcd", "?prefix=") }
func startNATSSites(t *testing.T) siteMaker { return startSitesByURL(t, "nats", "/") }

func startSitesByURL(t *testing.T, kind, separator string) siteMaker {
	_, server, _ := strings.Cut(servers.StartKind(t, kind), "://")
	return func(*testing.T, failOver) site {
		suffix := separator + newSiteName()
		return site{oldAddr: server, newAddr: server, urlAt: func(addr string) string { return kind + "://" + addr + suffix }}
	}
}

func startKubernetesSites(t *testing.T) siteMaker {
	servers.Need(t, "kube-apiserver")
	server := startServer(t, servers.StartKubernetes)
	return func(t *testing.T, _ failOver) site {
		namespace, err := server.NewNamespace(t.Context())
		must(t, err)
		return site{oldAddr: server.Addr, newAddr: server.Addr, urlAt: func(addr string) string {
			kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
			must(t, servers.WriteKubeconfig(kubeconfig, addr, server.Token, namespace))
			return servers.KubernetesURL(namespace, kubeconfig)
		}}
	}
}

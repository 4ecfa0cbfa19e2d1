package postgres_test

import (
	"bufio"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	neturl "net/url"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"highlander"
	"highlander/internal/sys/lifefile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store"
	"highlander/store/storetest"
)

// processEnv is the URL of a process that holds the id "id" until it is killed.
const processEnv = "HIGHLANDER_POSTGRES_TEST_PROCESS"

func runProcess(url string) {
	lifefile.Base = "" // as on another host: only the server can prove its death
	c, err := postgres.Open(url)
	if err != nil {
		panic(err)
	}
	if _, err := c.Acquire(context.Background(), "id", highlander.AcquireOptions{}); err != nil {
		panic(err)
	}
	fmt.Println("held")
	_, _ = io.Copy(io.Discard, os.Stdin) // until the test ends
}

// hasProof reports whether the server of the tests is new enough to prove a death.
func hasProof(t *testing.T) bool {
	t.Helper()
	return admin[bool](t, sharedServer(t), "select current_setting('server_version_num')::int >= 150000")
}

func needProof(t *testing.T) {
	t.Helper()
	if !hasProof(t) {
		t.Skip("proof of death needs PostgreSQL 15")
	}
}

func TestKilledProcessIsSucceededLongBeforeItsLeaseRunsOut(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := startServer(t)
	for name, url := range map[string]string{"TCP": server.URL(), "TLS": withTLS(t, server), "unix socket": server.SocketURL(), "a name that is not ASCII": server.URL() + "&application_name=B%C3%BCcher"} {
		t.Run(name, func(t *testing.T) {
			if name == "unix socket" && runtime.GOOS != "linux" {
				t.Skip("only Linux shows that the peer of the socket is the server")
			}
			url += "&ttl=10m&schema=" + neturl.QueryEscape(newSchema())
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), processEnv+"="+url)
			cmd.Stderr = os.Stderr
			stdin, inErr := cmd.StdinPipe()
			stdout, outErr := cmd.StdoutPipe()
			must(t, errors.Join(inErr, outErr, cmd.Start()))
			defer stdin.Close()
			if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
				t.Fatal(err)
			}
			next, err := postgres.Open(url, store.WithLogger(suite.Logger()))
			must(t, err)
			defer next.Close()
			acquired := make(chan error, 1)
			go func() {
				_, err := next.Acquire(t.Context(), "id", highlander.AcquireOptions{})
				acquired <- err
			}()
			eventually(t, "each waits for the death of the other", func() bool {
				return admin[int](t, server, "select count(*) from pg_locks where locktype = 'advisory' and not granted") == 2
			})
			killed := time.Now()
			must(t, cmd.Process.Kill())
			_ = cmd.Wait() // it was killed
			select {
			case err := <-acquired:
				if err != nil {
					t.Errorf("Acquire: %v", err)
				}
				t.Logf("acquired %v after the SIGKILL", time.Since(killed))
			case <-time.After(patience):
				t.Errorf("not acquired within %v", patience)
			}
		})
	}
}

// Nodes that have not seen the same records yet may wait for the same process.
func TestDeathIsProvedToEachOfSeveralObservers(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := startServer(t)
	l := newLiving(t, server.URL())
	var observers []*observer
	for i := range 8 {
		observers = append(observers, newNthObserver(t, server, l.process, i+1))
	}

	l.closeWatch()
	must(t, postgres.LifeConnection(l.Store).PgConn().Conn().Close())
	for _, o := range observers {
		if err := o.result(); err != nil {
			t.Error(err)
		}
	}
}

// With a login for each, a node would come to the holder only seconds after its start.
func TestQuestionsAboutCrashedProcessesShareAConnection(t *testing.T) {
	t.Parallel()
	needProof(t)
	config, err := pgxpool.ParseConfig(sharedServer(t).URL())
	must(t, err)
	var logins atomic.Int32
	config.AfterConnect = func(context.Context, *pgx.Conn) error {
		logins.Add(1)
		return nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	must(t, err)
	defer pool.Close()
	c, err := postgres.New(pool, newSchema())
	must(t, err)
	defer func() { _ = c.Close() }()

	const crashed = 20
	for i := range crashed {
		err := c.Store().(store.DeathProver).AwaitDeath(t.Context(), fmt.Sprint("crashed ", 1000+i))
		if err == nil || !strings.Contains(err.Error(), "ended earlier") {
			t.Fatalf("the error is %v", err)
		}
	}
	if n := logins.Load(); n > crashed/2 {
		t.Errorf("%d logins for %d processes", n, crashed)
	}
}

// withTLS turns TLS on, with the certificate of package httptest, and returns a URL that verifies it.
func withTLS(t *testing.T, server *servers.Postgres) (url string) {
	t.Helper()
	web := httptest.NewTLSServer(nil)
	defer web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	must(t, err)
	for file, block := range map[string]*pem.Block{"server.key": {Type: "PRIVATE KEY", Bytes: key}, "server.crt": {Type: "CERTIFICATE", Bytes: web.Certificate().Raw}} {
		adminExec(t, server, fmt.Sprintf(`copy (select unnest(string_to_array('%s', e'\n'))) to program 'umask 077; cat >%s'`, pem.EncodeToMemory(block), file))
	}
	adminExec(t, server, "alter system set ssl = on")
	adminExec(t, server, "select pg_reload_conf()")
	eventually(t, "TLS is on", func() bool { return admin[string](t, server, "show ssl") == "on" })
	certificate := admin[string](t, server, "show data_directory") + "/server.crt"
	return strings.Replace(server.URL(), "sslmode=disable", "sslmode=verify-ca&sslrootcert="+neturl.QueryEscape(certificate), 1)
}

// observer awaits the death of a process.
type observer struct {
	t      *testing.T
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

// newObserver returns when the observer waits.
func newObserver(t *testing.T, server *servers.Postgres, process string) *observer {
	t.Helper()
	return newNthObserver(t, server, process, 1)
}

// newNthObserver returns when n observers wait, this one included.
func newNthObserver(t *testing.T, server *servers.Postgres, process string, n int) *observer {
	t.Helper()
	s := openStore(t, server.URL())
	ctx, cancel := context.WithCancel(context.Background())
	o := &observer{t: t, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(o.done)
		o.err = s.(store.DeathProver).AwaitDeath(ctx, process)
	}()
	t.Cleanup(func() { cancel(); <-o.done })
	lock := process[strings.LastIndex(process, " ")+1:]
	eventually(t, "the observer waits", func() bool {
		return o.hasReturned() || admin[int](t, server, `select count(*) from pg_locks where locktype = 'advisory' and not granted
			and (classid::bigint << 32 | objid::bigint) = `+lock) == n
	})
	return o
}

func (o *observer) hasReturned() bool {
	select {
	case <-o.done:
		return true
	default:
		return false
	}
}

func (o *observer) result() error {
	o.t.Helper()
	select {
	case <-o.done:
	case <-time.After(patience):
		o.t.Fatalf("AwaitDeath has not returned after %v", patience)
	}
	return o.err
}

// living is a Store of this process, which is alive.
type living struct {
	store.Store
	process string
	watch   *storetest.Watching
}

// closeWatch ends the watch and its connection.
func (l *living) closeWatch() {
	l.watch.Stop()
	postgres.CloseKept(l.Store)
}

func newLiving(t *testing.T, url string, opts ...store.Option) *living {
	t.Helper()
	s := openStore(t, url, opts...)
	w := storetest.Watch(t, s)
	return &living{s, s.(store.DeathProver).Process(), w}
}

// Each of these ends connections of a process that lives.
func TestLivingProcessIsNotDead(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := startServer(t)
	terminate := func(l *living) {
		abandonOthers(t, server)
		admin[int](t, server, "select count(pg_terminate_backend(pid)) from pg_stat_activity where application_name = $1", l.process)
	}
	for _, test := range []struct {
		name string
		harm func(l *living)
	}{
		{"an administrator ends all its connections", terminate},
		{"an administrator ends all its connections, and it connects again", func(l *living) {
			terminate(l)
			l.watch.Again()
		}},
		{"the network ends the life connection alone", func(l *living) {
			if err := postgres.LifeConnection(l.Store).PgConn().Conn().Close(); err != nil {
				t.Error(err)
			}
		}},
		{"it closes its connections", func(l *living) {
			l.closeWatch()
			if err := l.Close(); err != nil {
				t.Error(err)
			}
		}},
		{"the server restarts", func(*living) {
			if err := server.Restart(); err != nil {
				t.Error(err)
			}
		}},
		{"the server crashes", func(*living) {
			if err := errors.Join(server.Crash(), server.Start()); err != nil {
				t.Error(err)
			}
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := newLiving(t, server.URL())
			o := newObserver(t, server, l.process)
			test.harm(l)
			if err := o.result(); err == nil {
				t.Error("it is declared dead")
			} else {
				t.Logf("its death is not proved: %v", err)
			}
		})
	}
}

// abandonOthers has other clients of the database end as a process does that is killed.
func abandonOthers(t *testing.T, server *servers.Postgres) {
	t.Helper()
	abandoned := func() int {
		return admin[int](t, server, "select sessions_abandoned from pg_stat_database where datname = current_database()")
	}
	const others = 10
	before := abandoned()
	for range others {
		conn, err := pgx.Connect(t.Context(), server.URL())
		must(t, err)
		must(t, conn.PgConn().Conn().Close())
	}
	eventually(t, "the server has noticed", func() bool { return abandoned() >= before+others })
}

func TestLifeConnectionOutlivesWatches(t *testing.T) {
	t.Parallel()
	needProof(t)
	l := newLiving(t, sharedServer(t).URL())
	before := postgres.LifeConnection(l.Store)
	for range 3 {
		l.closeWatch()
		l.watch = storetest.Watch(t, l)
	}
	if now := postgres.LifeConnection(l.Store); now != before || now.IsClosed() {
		t.Error("the life connection has ended with a Watch")
	}
}

// The server has the life connection no more after a restart.
func TestDeathCanBeProvedAgainAfterARestart(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := startServer(t)
	l := newLiving(t, server.URL())
	must(t, server.Restart())
	l.watch.Again()
	if o := newObserver(t, server, l.process); o.hasReturned() {
		t.Error(o.err)
	}
}

const proofIsOff = "proof of death is off"

func TestDeathBehindAProxyCannotBeProved(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := sharedServer(t)
	proxy, err := netproxy.New(server.Addr)
	must(t, err)
	t.Cleanup(proxy.Close)
	var log logBuffer
	l := newLiving(t, strings.Replace(server.URL(), server.Addr, proxy.Addr(), 1), log.option())
	storetest.First(t, l)
	if l.process != "" {
		t.Errorf("the process is %q", l.process)
	}
	if log.count(proofIsOff) != 1 || log.count("a proxy or NAT") != 1 {
		t.Errorf("the log does not say once why proof is off:\n%s", &log.text)
	}
}

// The server sees a Unix socket, and the client a backend's own process ID. But the end of the proxy
// would look like the death of the client.
func TestDeathBehindASocketProxyCannotBeProved(t *testing.T) {
	t.Parallel()
	needProof(t)
	servers.Need(t, "haproxy")
	server := sharedServer(t)
	_, port, _ := net.SplitHostPort(server.Addr)
	socket := ".s.PGSQL." + port
	proxy, err := servers.Start("haproxy", func(p *servers.Process) (*exec.Cmd, error) {
		config := fmt.Sprintf("listen postgres\n mode tcp\n bind %s\n server db %s\n", p.File(socket), server.File(socket))
		return exec.Command("haproxy", "-db", "-f", p.File("config")), os.WriteFile(p.File("config"), []byte(config), 0o600)
	}, func(p *servers.Process) bool {
		_, err := os.Stat(p.File(socket))
		return err == nil
	})
	must(t, err)
	t.Cleanup(func() { must(t, proxy.Close()) })

	var log logBuffer
	url := strings.Replace(server.SocketURL(), neturl.QueryEscape(server.File("")), neturl.QueryEscape(proxy.File("")), 1)
	if l := newLiving(t, url, log.option()); l.process != "" {
		t.Errorf("the process is %q", l.process)
	}
	if log.count("the peer of the Unix socket") != 1 {
		t.Errorf("the log does not say why proof is off:\n%s", &log.text)
	}
}

func TestWithoutProofThereIsNoLifeConnection(t *testing.T) {
	t.Parallel()
	var log logBuffer
	l := newLiving(t, sharedServer(t).URL(), store.WithoutProof(), log.option())
	if l.process != "" || postgres.LifeConnection(l.Store) != nil {
		t.Errorf("process %q has a life connection", l.process)
	}
	if log.count(proofIsOff) != 0 {
		t.Error("the log tells the program what it has asked for")
	}
}

// Such as when somebody has changed a session record by hand.
func TestDeathOfAProcessWhoseConnectionsHaveAnotherNameCannotBeProved(t *testing.T) {
	t.Parallel()
	needProof(t)
	server := sharedServer(t)
	conn, err := pgx.Connect(t.Context(), server.URL())
	must(t, err)
	defer conn.Close(context.Background())
	_, err = conn.Exec(t.Context(), "select pg_advisory_lock(42)")
	must(t, err)
	s, _ := openStore(t, server.URL()).(store.DeathProver)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := s.AwaitDeath(ctx, "process 42"); err == nil || !strings.Contains(err.Error(), "do not have its name") {
		t.Errorf("the error is %v", err)
	}
}

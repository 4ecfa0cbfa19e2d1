package mysql_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/pem"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	mysqldriver "github.com/go-sql-driver/mysql"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// writeCertificate writes a self-signed certificate for an IP address, and its key.
func writeCertificate(t *testing.T, certFile, keyFile string, ip net.IP) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: ip.String()},
		IPAddresses:           []net.IP{ip},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	must(t, os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	must(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600))
}

func TestTLS(t *testing.T) {
	t.Parallel()
	servers.Need(t, servers.MySQLProgram())
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	writeCertificate(t, cert, key, net.IPv4(192, 0, 2, 1))
	server := startServer(t, "--ssl-ca="+cert, "--ssl-cert="+cert, "--ssl-key="+key, "--require-secure-transport=ON")
	url := server.URL() + "?"

	if err := watchError(t, openStore(t, url+"tls=false")); !strings.Contains(strings.ToUpper(err.Error()), "TLS") {
		t.Errorf("the error %q does not mention TLS", err)
	}
	if err := probe(t, openStore(t, url)); err != nil {
		t.Errorf("a probe with the default TLS: %v", err)
	}
	for _, byDefault := range []string{server.URL(), server.DSN()} {
		v := watch(t, openStore(t, byDefault))
		v.put("id/a", "without a parameter: "+byDefault)
		v.watching.Stop()
	}
	wantError(t, watchError(t, openStore(t, url+"ca-file="+cert)), "certificate is valid for 192.0.2.1", "ssl-mode=VERIFY_CA")

	anyHost := watch(t, openStore(t, url+"ssl-mode=VERIFY_CA&ca-file="+cert))
	anyHost.put("id/a", "with the certificate of another host")
	anyHost.watching.Stop()
	otherAuthority, _, err := servers.WriteSelfSigned(t.TempDir(), "192.0.2.1")
	must(t, err)
	wantError(t, watchError(t, openStore(t, url+"ssl-mode=VERIFY_CA&ca-file="+otherAuthority)), "unknown authority", "ca-file")

	host, _, _ := net.SplitHostPort(server.Addr)
	writeCertificate(t, cert, key, net.ParseIP(host))
	must(t, server.Restart())
	wantError(t, watchError(t, openStore(t, url+"tls=true")), "certificate", "ca-file")
	wantError(t, watchError(t, openStore(t, url+"ca-file="+otherAuthority)), "unknown authority", "ca-file")
	for _, params := range []string{"ca-file=" + cert, "ssl-mode=VERIFY_IDENTITY&ca-file=" + cert, "ssl-mode=REQUIRED", "tls=skip-verify", "tls=preferred"} {
		v := watch(t, openStore(t, url+params))
		v.put("id/a", params)
		v.watching.Stop()
	}

	admin(t, server, "alter user app require x509")
	wantError(t, watchError(t, openStore(t, url+"ca-file="+cert)), "whether the account requires TLS")
	watch(t, openStore(t, server.DSN()+"?ca-file="+cert+"&cert-file="+cert+"&key-file="+key)).put("id/a", "with a client certificate")

	trusted := smallfile.TLS{CA: cert, Cert: cert, Key: key}
	for _, test := range []struct {
		name       string
		files      smallfile.TLS
		serverName string
		refusal    string
	}{
		{name: "a client certificate", files: trusted},
		{name: "no client certificate", files: smallfile.TLS{CA: cert}, refusal: "Access denied"},
		{name: "a wrong authority", files: smallfile.TLS{CA: otherAuthority, Cert: cert, Key: key}, refusal: "unknown authority"},
		{name: "a wrong name", files: trusted, serverName: "db.invalid", refusal: "wanted to match db.invalid"},
	} {
		for constructor, open := range map[string]func(*testing.T, *servers.MySQL, *tls.Config) store.Store{"Open": registeredTLSStore, "New": poolTLSStore} {
			t.Run(constructor+"/"+test.name, func(t *testing.T) {
				config := &tls.Config{ServerName: test.serverName}
				must(t, test.files.Apply(config))
				if s := open(t, server, config); test.refusal == "" {
					storetest.First(t, s)
				} else {
					wantError(t, watchError(t, s), test.refusal)
				}
			})
		}
	}
}

// offerTLS is a server that offers TLS, and passes each connection to handshake once its client has asked for TLS.
// It counts those requests, and closes a connection whose client logs in without TLS.
func offerTLS(t *testing.T, network, address string, handshake func(net.Conn)) (_ net.Addr, requests *atomic.Int32) {
	t.Helper()
	const (
		// The protocol, the version, the connection's id, the salt, capabilities that include TLS, 16 bytes
		// that the test does not need, and the rest of the salt.
		greeting = "\x0a5.7.20\x00" + "\x01\x00\x00\x00" + "12345678\x00" + "\x00\x8a" +
			"\x00\x00\x00\x00\x00\x15\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" + "123456789012\x00"
		requestLen = 32 // of the request for TLS; a login is longer
	)
	listener, err := net.Listen(network, address)
	must(t, err)
	requests = new(atomic.Int32)
	var serving sync.WaitGroup
	t.Cleanup(func() {
		must(t, listener.Close())
		serving.Wait()
	})
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			reply := make([]byte, 4+requestLen)
			if _, err = conn.Write(append([]byte{byte(len(greeting)), 0, 0, 0}, greeting...)); err == nil {
				_, err = io.ReadFull(conn, reply)
			}
			if err == nil && reply[0] == requestLen {
				requests.Add(1)
				handshake(conn)
			}
			_ = conn.Close()
		}
	})
	return listener.Addr(), requests
}

func TestFailedDefaultHandshakeNamesItsRemedy(t *testing.T) {
	t.Parallel()
	for name, handshake := range map[string]func(net.Conn){
		"the server hangs up":           func(net.Conn) {},
		"the server has no certificate": func(c net.Conn) { _ = tls.Server(c, new(tls.Config)).Handshake() },
	} {
		t.Run(name, func(t *testing.T) {
			addr, requests := offerTLS(t, "tcp", "127.0.0.1:0", handshake)
			s := openStore(t, "mysql://app@"+addr.String()+"/app")
			for range 20 {
				wantError(t, watchError(t, s), "handshake has failed", "tls=false")
			}
			if n := requests.Load(); n > 8 { // each counts towards max_connect_errors
				t.Errorf("the node has begun %d handshakes", n)
			}
		})
	}
}

func TestOnlyAnUnverifiedConnectionAcceptsTheTLSOfMySQL57(t *testing.T) {
	t.Parallel()
	cert, key := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	writeCertificate(t, cert, key, net.IPv4(127, 0, 0, 1))
	pair, err := tls.LoadX509KeyPair(cert, key)
	must(t, err)
	old := &tls.Config{
		Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11,
		CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_256_CBC_SHA},
	}

	for query, connects := range map[string]bool{"": true, "?ssl-mode=REQUIRED": true, "?tls=preferred": true, "?ca-file=" + url.QueryEscape(cert): false} {
		handshakes := make(chan error, 1)
		addr, _ := offerTLS(t, "tcp", "127.0.0.1:0", func(c net.Conn) {
			select {
			case handshakes <- tls.Server(c, old).Handshake():
			default:
			}
		})
		_ = watchError(t, openStore(t, "mysql://app@"+addr.String()+"/app"+query)) // the server hangs up in any case
		if err := <-handshakes; (err == nil) != connects {
			t.Errorf("with %q, the handshake has the error %v", query, err)
		}
	}
}

func TestSocketAndExplicitChoiceUseNoTLS(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	socket := filepath.Join(dir, "socket")
	_, socketRequests := offerTLS(t, "unix", socket, func(net.Conn) {})
	addr, tcpRequests := offerTLS(t, "tcp", "127.0.0.1:0", func(net.Conn) {})
	overTCP := "mysql://app@" + addr.String() + "/app?"
	for _, url := range []string{overTCP + "socket=" + socket, "app@unix(" + socket + ")/app", overTCP + "tls=false", overTCP + "ssl-mode=DISABLED"} {
		wantError(t, watchError(t, openStore(t, url)), "has closed the connection")
		if socketRequests.Load()+tcpRequests.Load() > 0 {
			t.Fatalf("%s has asked for TLS", url)
		}
	}
}

// A proxy whose server is down closes the connection before its greeting. Logins must go on without a pause.
func TestClosedConnectionIsNotBlamedOnTLS(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { must(t, listener.Close()) }()
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
		}
	})
	if err := watchError(t, openStore(t, "mysql://app@"+listener.Addr().String()+"/app")); strings.Contains(err.Error(), "TLS") {
		t.Errorf("the error is %q", err)
	}
}

// registeredTLSStore returns the store of a URL that names a configuration of the program.
func registeredTLSStore(t *testing.T, server *servers.MySQL, config *tls.Config) store.Store {
	name := t.Name() // it contains slashes, which the driver allows if they are escaped
	must(t, mysqldriver.RegisterTLSConfig(name, config))
	t.Cleanup(func() { mysqldriver.DeregisterTLSConfig(name) })
	return openStore(t, server.URL()+"?tls="+url.QueryEscape(name))
}

// poolTLSStore returns a store on a pool that the program has configured for TLS.
func poolTLSStore(t *testing.T, server *servers.MySQL, config *tls.Config) store.Store {
	settings, err := mysqldriver.ParseDSN(server.DSN())
	must(t, err)
	settings.TLS = config
	connector, err := mysqldriver.NewConnector(settings)
	must(t, err)
	db := sql.OpenDB(connector)
	t.Cleanup(func() { must(t, db.Close()) })
	return poolStore(t, db, "")
}

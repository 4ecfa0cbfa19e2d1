// Package rotation tests that a store reads its files for TLS again for each connection.
package rotation

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/store"
)

// Params returns the parameters of a URL that name the files.
func Params(files smallfile.TLS) string {
	return "ca-file=" + files.CA + "&cert-file=" + files.Cert + "&key-file=" + files.Key
}

// Test replaces the files of an open store, and checks what a server sees of it. The server sends
// a greeting, if there is one, and closes each connection after the handshake.
func Test(t *testing.T, greeting string, open func(addr string, files smallfile.TLS) store.Store) {
	t.Helper()
	const ip = "127.0.0.1"
	first, second, misnamed := newIdentity(t, ip), newIdentity(t, ip), newIdentity(t, "127.0.0.2")
	server := startServer(t, ip, greeting)
	dir := t.TempDir()
	files := smallfile.TLS{CA: filepath.Join(dir, "ca"), Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	write := func(path string, texts ...[]byte) { suite.Must(t, os.WriteFile(path, bytes.Join(texts, nil), 0o600)) }
	write(files.CA, first.certText)
	write(files.Cert, first.certText)
	write(files.Key, first.keyText)
	s := open(server.addr, files)
	defer func() { suite.Must(t, s.Close()) }()

	connect := func(to *identity) error {
		server.identity.Store(to)
		ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
		defer cancel()
		return s.Watch(ctx, func(store.Changes) {})
	}
	wantRefusal := func(to *identity, text string) {
		t.Helper()
		if err := connect(to); !strings.Contains(fmt.Sprint(err), text) {
			t.Fatalf("got the error %v, want %q", err, text)
		}
	}
	wantHandshake := func(to, as *identity) {
		t.Helper()
		err := connect(to)
		if seen := server.client.Swap(nil); seen == nil || !bytes.Equal(*seen, as.pair.Certificate[0]) {
			t.Fatalf("the server has not seen the client's present certificate; the client says: %v", err)
		}
	}

	wantHandshake(first, first)
	wantRefusal(second, "unknown authority")

	write(files.CA, second.certText, misnamed.certText)
	write(files.Cert, second.certText)
	write(files.Key, second.keyText)
	wantHandshake(second, second)
	wantRefusal(first, "unknown authority")
	wantRefusal(misnamed, "certificate is valid for 127.0.0.2")

	suite.Must(t, os.Remove(files.CA))
	wantRefusal(misnamed, "certificate is valid for 127.0.0.2")
}

// identity is a self-signed certificate and its key.
type identity struct {
	certText, keyText []byte
	pair              tls.Certificate
}

func newIdentity(t *testing.T, ip string) *identity {
	t.Helper()
	certFile, keyFile, err := servers.WriteSelfSigned(t.TempDir(), ip)
	suite.Must(t, err)
	var id identity
	id.certText, err = os.ReadFile(certFile)
	suite.Must(t, err)
	id.keyText, err = os.ReadFile(keyFile)
	suite.Must(t, err)
	id.pair, err = tls.X509KeyPair(id.certText, id.keyText)
	suite.Must(t, err)
	return &id
}

type server struct {
	addr     string
	identity atomic.Pointer[identity]
	client   atomic.Pointer[[]byte] // the certificate of the last client that has completed a handshake
}

func startServer(t *testing.T, ip, greeting string) *server {
	t.Helper()
	listener, err := net.Listen("tcp", ip+":0")
	suite.Must(t, err)
	s := &server{addr: listener.Addr().String()}
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			running.Go(func() { s.serve(t.Context(), conn, greeting) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close() // it ends Accept
		running.Wait()
	})
	return s
}

func (s *server) serve(ctx context.Context, conn net.Conn, greeting string) {
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write([]byte(greeting)); err != nil {
		return
	}
	secured := tls.Server(conn, &tls.Config{
		Certificates: []tls.Certificate{s.identity.Load().pair},
		ClientAuth:   tls.RequireAnyClientCert,
		NextProtos:   []string{"h2"},
		MinVersion:   tls.VersionTLS12,
	})
	if secured.HandshakeContext(ctx) == nil {
		s.client.Store(&secured.ConnectionState().PeerCertificates[0].Raw)
	}
}

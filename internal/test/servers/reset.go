package servers

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
	"testing"

	"highlander/internal/test/suite"
)

// ResetAfterHandshake starts a TLS server that resets each connection after the handshake, and
// returns its address and the file of its certificate. A real server that rejects a client
// certificate in TLS 1.3 looks the same whenever its reset arrives before the client has read the
// alert. The server sends greeting in plain text before the handshake.
func ResetAfterHandshake(t *testing.T, greeting string) (addr, caFile string) {
	t.Helper()
	caFile, keyFile, err := WriteSelfSigned(t.TempDir(), "127.0.0.1")
	suite.Must(t, err)
	cert, err := tls.LoadX509KeyPair(caFile, keyFile)
	suite.Must(t, err)
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	suite.Must(t, err)

	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.AcceptTCP()
			if err != nil {
				return
			}
			// The client reports whatever fails here.
			_, _ = io.WriteString(conn, greeting)
			_ = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert}}).HandshakeContext(t.Context())
			_ = conn.SetLinger(0)
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return listener.Addr().String(), caFile
}

package postgres_test

import (
	"crypto/fips140"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"highlander/internal/test/suite"
	"highlander/postgres"
	"highlander/store/storetest"
)

func TestMD5IsAnErrorInFIPSMode(t *testing.T) {
	t.Parallel()
	suite.InFIPSMode(t, func() {
		server := startTLSServer(t, "hostssl all all all md5")
		url := strings.Replace(server.URL(), "sslmode=disable", "sslmode=require", 1)
		storetest.First(t, openStore(t, url)) // its password is stored for SCRAM

		adminExec(t, server.Postgres, "set password_encryption = md5; create role old login password 'secret'")
		wantLine(t, watchError(t, openStore(t, "postgres://old:secret@"+server.Addr+"/app")), "FIPS", "scram-sha-256")

		block, _ := pem.Decode([]byte(readFile(t, server.key)))
		var err error
		fips140.WithoutEnforcement(func() {
			block, err = x509.EncryptPEMBlock(rand.Reader, block.Type, block.Bytes, []byte("phrase"), x509.PEMCipherAES256) //nolint:staticcheck // as pgx
		})
		must(t, err)
		_, err = postgres.Open(url + "&sslpassword=phrase&sslcert=" + server.cert + "&sslkey=" + writeFile(t, string(pem.EncodeToMemory(block))))
		wantLine(t, err, "FIPS", "sslkey")
	})
}

// The server would keep a process for each such login until its authentication_timeout.
func TestLoginThatFIPSModeForbidsIsClosed(t *testing.T) {
	t.Parallel()
	suite.InFIPSMode(t, func() {
		debug.SetGCPercent(-1) // a finalizer would close the socket too
		server, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		defer func() { _ = server.Close() }()
		closed := make(chan error, 1)
		go func() {
			conn, err := server.Accept()
			if err == nil {
				defer func() { _ = conn.Close() }()
				_ = conn.SetDeadline(time.Now().Add(patience))
				request, _ := (&pgproto3.AuthenticationMD5Password{}).Encode(nil)
				_, _ = conn.Write(request)
				_, err = io.Copy(io.Discard, conn)
			}
			closed <- err
		}()
		wantLine(t, watchError(t, openStore(t, "postgres://old:secret@"+server.Addr().String()+"/app?sslmode=disable")), "FIPS")
		must(t, <-closed)
	})
}

//go:build unix

package redis_test

import (
	"cmp"
	"crypto/tls"
	"net"
	"regexp"
	"testing"

	client "github.com/redis/go-redis/v9"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/servers"
	"highlander/redis"
)

// startTLSServer starts a server that requires TLS and a client certificate, for which its own
// certificate serves. That certificate is for certifiedIP, or for the server's address if it is empty.
func startTLSServer(t *testing.T, certifiedIP string) (addr string, files smallfile.TLS) {
	t.Helper()
	addr = servers.FreeAddr()
	host, port, _ := net.SplitHostPort(addr)
	cert, key, err := servers.WriteSelfSigned(t.TempDir(), cmp.Or(certifiedIP, host))
	must(t, err)
	startServer(t, "--bind", host, "--port", "0", "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)
	return addr, smallfile.TLS{CA: cert, Cert: cert, Key: key}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	addr, trusted := startTLSServer(t, "")
	misnamedAddr, other := startTLSServer(t, "192.0.2.1")

	t.Run("Open", func(t *testing.T) {
		withFiles := func(addr, ca string, own smallfile.TLS) string {
			return "valkeys://app:secret@" + addr + "?ca-file=" + ca + "&cert-file=" + own.Cert + "&key-file=" + own.Key
		}
		handOver(t, withFiles(addr, trusted.CA, trusted))
		checkErrors(t, map[string]string{
			"redis://" + addr:  "if it requires TLS, use rediss://",
			"rediss://" + addr: "with ca-file=",
			"rediss://" + addr + "?ca-file=" + trusted.CA: "cert-file= and key-file=",
			withFiles(addr, trusted.CA, other):            "cert-file= and key-file=",
			withFiles(addr, other.CA, trusted):            "unknown authority",
			withFiles(misnamedAddr, other.CA, other):      "certificate is valid for 192.0.2.1",
		})
	})

	for _, test := range []struct {
		name, addr, password string
		files                smallfile.TLS
		refusal              string // a regular expression
	}{
		{"a client certificate", addr, "secret", trusted, ""},
		// The server often resets the connection before its alert is read.
		{"no client certificate", addr, "secret", smallfile.TLS{CA: trusted.CA}, "certificate required|connection reset|broken pipe|EOF"},
		{"a wrong password", addr, "wrong", trusted, "WRONGPASS"},
		{"a wrong authority", addr, "secret", smallfile.TLS{CA: other.CA, Cert: trusted.Cert, Key: trusted.Key}, "unknown authority"},
		{"a wrong name", misnamedAddr, "secret", other, "certificate is valid for 192.0.2.1"},
	} {
		t.Run("New/"+test.name, func(t *testing.T) {
			config := new(tls.Config)
			must(t, test.files.Apply(config))
			program := client.NewClient(&client.Options{
				Addr: test.addr, Username: "app", Password: test.password, TLSConfig: config, DialTimeout: patience, ReadTimeout: patience,
			})
			closeLater(t, program)
			cluster, err := redis.New(program, "")
			must(t, err)

			if err := readAndWrite(t, cluster.Store()); test.refusal == "" {
				must(t, err)
			} else if err == nil || !regexp.MustCompile(test.refusal).MatchString(err.Error()) {
				t.Errorf("got the error %v, want %q", err, test.refusal)
			}
		})
	}
}

func TestClientCertificateIsNotAdvisedUnlessTheServerRequestsOne(t *testing.T) {
	t.Parallel()
	addr, ca := servers.ResetAfterHandshake(t, "")
	checkErrors(t, map[string]string{"rediss://" + addr + "?ca-file=" + ca: "(it has probably reached maxclients)"})
}

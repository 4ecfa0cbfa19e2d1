//go:build unix

package nats_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/rotation"
	"highlander/internal/test/servers"
	"highlander/nats"
	"highlander/store"
	"highlander/store/storetest"
)

// login is what a node is given to connect as the user app.
type login struct {
	hosts    []string
	password string
	files    smallfile.TLS
}

func (l login) openURL() (*store.Cluster, error) {
	query := rotation.Params(l.files)
	if l.files.Cert == "" {
		query = "ca-file=" + l.files.CA
	}
	return nats.Open("tls://app:" + l.password + "@" + strings.Join(l.hosts, ",") + "?" + query)
}

// newWithOptions uses the options of package nats, which read the files in callbacks.
func (l login) newWithOptions() (*store.Cluster, error) {
	o := l.options()
	err := client.RootCAs(l.files.CA)(&o)
	if l.files.Cert != "" {
		err = errors.Join(err, client.ClientCert(l.files.Cert, l.files.Key)(&o))
	}
	if err != nil {
		return nil, err
	}
	return nats.New(o, jetstream.KeyValueConfig{})
}

func (l login) newWithTLSConfig() (*store.Cluster, error) {
	o := l.options()
	o.Secure, o.TLSConfig = true, &tls.Config{MinVersion: tls.VersionTLS12}
	if err := l.files.Apply(o.TLSConfig); err != nil {
		return nil, err
	}
	return nats.New(o, jetstream.KeyValueConfig{})
}

func (l login) options() client.Options {
	o := client.GetDefaultOptions()
	o.Servers, o.User, o.Password, o.Timeout = l.hosts, "app", l.password, patience
	return o
}

// The server demands both a password and a client certificate.
func TestLogins(t *testing.T) {
	t.Parallel()
	addr := servers.FreeAddr()
	ip, _, _ := net.SplitHostPort(addr)
	cert, key, err := servers.WriteSelfSigned(t.TempDir(), ip)
	must(t, err)
	otherCert, otherKey, err := servers.WriteSelfSigned(t.TempDir(), ip)
	must(t, err)
	startConfigured(t, addr, withJetStream, "authorization { user: app, password: secret, timeout: 60 }",
		fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true, timeout: 60 }", cert, key, cert))
	proxy, err := netproxy.New(addr)
	must(t, err)
	defer proxy.Close()

	// The first host is down. Each host must be verified under its own name.
	hosts := []string{servers.FreeAddr(), addr}
	misnamed := []string{ip + ":1", strings.Replace(proxy.Addr(), "127.0.0.1", "localhost", 1)}
	trusted := smallfile.TLS{CA: cert, Cert: cert, Key: key}
	for _, c := range []struct {
		name    string
		login   login
		refusal string // a part of the error; "" if the login succeeds
	}{
		{"password and certificate", login{hosts, "secret", trusted}, ""},
		{"wrong password", login{hosts, "wrong", trusted}, "check USER:PASSWORD@"},
		{"no certificate", login{hosts, "secret", smallfile.TLS{CA: cert}}, "set cert-file= and key-file="},
		{"untrusted certificate", login{hosts, "secret", smallfile.TLS{CA: cert, Cert: otherCert, Key: otherKey}}, "set cert-file= and key-file="},
		{"wrong authority", login{hosts, "secret", smallfile.TLS{CA: otherCert, Cert: cert, Key: key}}, "with ca-file="},
		{"wrong name", login{misnamed, "secret", trusted}, "wanted to match localhost"},
	} {
		for way, open := range map[string]func() (*store.Cluster, error){
			"URL": c.login.openURL, "options": c.login.newWithOptions, "TLSConfig": c.login.newWithTLSConfig,
		} {
			t.Run(c.name+"/"+way, func(t *testing.T) {
				cluster, err := open()
				must(t, err)
				s := cluster.Store()
				defer func() { must(t, s.Close()) }()
				if c.refusal == "" {
					storetest.First(t, s)
				} else if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Errorf("got the error %v, want %q", err, c.refusal)
				}
			})
		}
	}
}

// Package nats applies the scheme tls:// of one URL to all servers.
func TestOneURLWithTLSRequiresItOfAllServers(t *testing.T) {
	t.Parallel()
	o := client.GetDefaultOptions()
	o.Servers, o.Timeout = []string{"tls://" + servers.FreeAddr(), startConfigured(t, servers.FreeAddr(), withJetStream).addr}, patience
	if conn, err := o.Connect(); err == nil {
		conn.Close()
		t.Fatal("package nats itself accepts the server without TLS")
	}

	cluster, err := nats.New(o, jetstream.KeyValueConfig{})
	must(t, err)
	s := cluster.Store()
	defer func() { must(t, s.Close()) }()
	if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); !errors.Is(err, client.ErrSecureConnWanted) {
		t.Errorf("got the error %v, want %v", err, client.ErrSecureConnWanted)
	}
}

package etcd_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"highlander/etcd"
	"highlander/internal/connect/smallfile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// The user of addUser has rights only below passwordPrefix, and the user that the certificate
// names only below certificatePrefix. So a login as the wrong user is denied.
const (
	passwordPrefix    = "/password/"
	certificatePrefix = "/certificate/"
)

// tlsLogin is what a node is given to connect with TLS.
type tlsLogin struct {
	hosts  []string
	prefix string
	files  smallfile.TLS
	user   string // the result of addUser, or "" to log in by the certificate
}

func (l tlsLogin) fromURL(t *testing.T) store.Store {
	t.Helper()
	url := "etcds://" + strings.Join(l.hosts, ",") + l.prefix + "?ca-file=" + l.files.CA
	if l.files.Cert != "" {
		url += "&cert-file=" + l.files.Cert + "&key-file=" + l.files.Key
	}
	if l.user != "" {
		url += "&" + l.user
	}
	return openStore(t, url)
}

func (l tlsLogin) fromClient(t *testing.T) store.Store {
	t.Helper()
	config := clientv3.Config{Endpoints: l.hosts, TLS: &tls.Config{MinVersion: tls.VersionTLS12}, DialTimeout: patience, Logger: zap.NewNop()}
	must(t, l.files.Apply(config.TLS))
	if l.user != "" {
		config.Username, config.Password = "user", "secret"
	}
	client, err := clientv3.New(config)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	cluster, err := etcd.New(client, l.prefix)
	must(t, err)
	return cluster.Store()
}

// addCertificateUser adds the user that the certificates of servers.WriteSelfSigned name.
func addCertificateUser(t *testing.T, s *servers.Etcd) {
	t.Helper()
	const name = "highlander test"
	client, ctx := admin(t, s), t.Context()
	_, userErr := client.UserAdd(ctx, name, "unused")
	_, roleErr := client.RoleAdd(ctx, name)
	_, grantErr := client.UserGrantRole(ctx, name, name)
	_, err := client.RoleGrantPermission(ctx, name, certificatePrefix, clientv3.GetPrefixRangeEnd(certificatePrefix), clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, errors.Join(userErr, roleErr, grantErr, err))
}

func TestLoginsWithTLS(t *testing.T) {
	t.Parallel()
	addr := servers.FreeAddr()
	ip, _, _ := net.SplitHostPort(addr)
	cert, key, err := servers.WriteSelfSigned(t.TempDir(), ip)
	must(t, err)
	otherCert, otherKey, err := servers.WriteSelfSigned(t.TempDir(), ip)
	must(t, err)
	server := startServer(t, 1)
	must(t, server.Members[0].ServeTLS(addr, cert, key))
	addCertificateUser(t, server)
	user := addUser(t, server, passwordPrefix)
	proxy, err := netproxy.New(addr)
	must(t, err)
	defer proxy.Close()

	// The first host is down. Each host must be verified under its own name, although clientv3
	// gives gRPC the first host as the target of all connections.
	hosts := []string{servers.FreeAddr(), addr}
	misnamed := []string{ip + ":1", strings.Replace(proxy.Addr(), "127.0.0.1", "localhost", 1)}
	trusted := smallfile.TLS{CA: cert, Cert: cert, Key: key}
	for _, c := range []struct {
		name    string
		login   tlsLogin
		refusal string // a part of the error; "" if the login succeeds
	}{
		{"certificate", tlsLogin{hosts, certificatePrefix, trusted, ""}, ""},
		{"password", tlsLogin{hosts, passwordPrefix, trusted, user}, ""},
		{"no password", tlsLogin{hosts, passwordPrefix, trusted, ""}, "permission denied"},
		{"no certificate", tlsLogin{hosts, certificatePrefix, smallfile.TLS{CA: cert}, ""}, "a client certificate"},
		{"untrusted certificate", tlsLogin{hosts, certificatePrefix, smallfile.TLS{CA: cert, Cert: otherCert, Key: otherKey}, ""}, "a client certificate"},
		{"wrong authority", tlsLogin{hosts, certificatePrefix, smallfile.TLS{CA: otherCert, Cert: cert, Key: key}, ""}, "set ca-file"},
		{"wrong name", tlsLogin{misnamed, certificatePrefix, trusted, ""}, "wanted to match localhost"},
	} {
		for way, open := range map[string]func(*testing.T) store.Store{"URL": c.login.fromURL, "client": c.login.fromClient} {
			t.Run(c.name+"/"+way, func(t *testing.T) {
				s := open(t)
				defer func() { must(t, s.Close()) }()
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				record := store.Record{Key: way, Value: "1"}
				if c.refusal != "" {
					if err := s.Swap(ctx, record); !strings.Contains(fmt.Sprint(err), c.refusal) {
						t.Errorf("got the error %v, want %q", err, c.refusal)
					}
					return
				}

				w := storetest.Watch(t, s) // its stream is authenticated separately
				defer func() { w.Stop() }()
				must(t, s.Swap(ctx, record))
				awaitKey(w, record.Key)
			})
		}
	}

	t.Run("client without TLS", func(t *testing.T) {
		cluster, err := etcd.New(newClient(t, addr), certificatePrefix)
		must(t, err)
		s := cluster.Store()
		defer func() { must(t, s.Close()) }()
		const want = "check TLS in the client's Config"
		if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	})
}

package kubernetes_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	authentication "k8s.io/api/authentication/v1"
	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	clientset "k8s.io/client-go/kubernetes"
	typed "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"

	"highlander"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/kubernetes"
	"highlander/store"
)

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.server != nil {
		if err := shared.server.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// shared is the server of the tests that do nothing to it: each has a namespace of
// its own.
var shared struct {
	sync.Once
	server *servers.Kubernetes
	err    error
}

func sharedServer(t testing.TB) (admin *rest.Config) {
	t.Helper()
	servers.Need(t, "kube-apiserver")
	shared.Do(func() { shared.server, shared.err = servers.StartKubernetes() })
	must(t, shared.err)
	return adminOf(shared.server)
}

// adminOf is for a client that may do everything.
func adminOf(s *servers.Kubernetes) *rest.Config {
	return &rest.Config{Host: "https://" + s.Addr, BearerToken: s.Token, Insecure: true}
}

// startServer starts a server for one test, which does something to it.
func startServer(t testing.TB) *servers.Kubernetes {
	t.Helper()
	servers.Need(t, "kube-apiserver")
	server, err := servers.StartKubernetes()
	must(t, err)
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return server
}

// namespace is one of its own for a test, with an account that has the rights of
// deploy/kubernetes/rbac/rbac.yaml and no others.
type namespace struct {
	t      testing.TB
	server *rest.Config // for the administrator
	name   string
	admin  clientset.Interface
	rights *rights
	access *rest.Config // of the account
}

func newNamespace(t testing.TB, server *rest.Config) *namespace {
	t.Helper()
	server = rest.CopyConfig(server)
	server.QPS = -1
	client, err := rest.HTTPClientFor(server)
	must(t, err)
	t.Cleanup(func() { utilnet.CloseIdleConnectionsFor(client.Transport) })
	n := &namespace{t: t, server: server}
	n.admin, err = clientset.NewForConfigAndClient(server, client)
	must(t, err)
	made, err := n.admin.CoreV1().Namespaces().Create(t.Context(), &core.Namespace{GenerateName: "test-"}, meta.CreateOptions{})
	must(t, err)
	n.name = made.Name
	n.rights = grantRights(t, n.admin, n.name)
	token, err := n.admin.CoreV1().ServiceAccounts(n.name).CreateToken(t.Context(), n.rights.account, &authentication.TokenRequest{}, meta.CreateOptions{})
	must(t, err)
	n.access = rest.CopyConfig(server)
	n.access.BearerToken = token.Status.Token
	return n
}

// addr is where the server listens.
func (n *namespace) addr() string { return strings.TrimPrefix(n.server.Host, "https://") }

// url returns a cluster URL for an account.
func (n *namespace) url(access *rest.Config) string {
	n.t.Helper()
	kubeconfig := filepath.Join(n.t.TempDir(), "kubeconfig")
	must(n.t, servers.WriteKubeconfig(kubeconfig, strings.TrimPrefix(access.Host, "https://"), access.BearerToken, n.name))
	return servers.KubernetesURL(n.name, kubeconfig)
}

// urlAt returns a cluster URL that leads to a proxy.
func (n *namespace) urlAt(proxy string) string {
	n.t.Helper()
	access := rest.CopyConfig(n.access)
	access.Host = "https://" + proxy
	return n.url(access)
}

func (n *namespace) leases() typed.LeaseInterface { return n.admin.CoordinationV1().Leases(n.name) }

// edit changes an object, as kubectl edit does.
func (n *namespace) edit(name string, change func(*coordination.Lease)) {
	n.t.Helper()
	for {
		o, err := n.leases().Get(n.t.Context(), name, meta.GetOptions{})
		must(n.t, err)
		change(o)
		_, err = n.leases().Update(n.t.Context(), o, meta.UpdateOptions{})
		if err == nil {
			return
		}
		if !apierrors.IsConflict(err) {
			n.t.Fatal(err)
		}
	}
}

// open returns a node that is closed when the test ends.
func open(t testing.TB, url string, opts ...store.Option) *store.Cluster {
	t.Helper()
	c, err := kubernetes.Open(url, append([]store.Option{store.WithLogger(suite.Logger())}, opts...)...)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func acquire(t testing.TB, c highlander.Cluster, id string, stopWithin time.Duration) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	l, err := c.Acquire(ctx, id, highlander.AcquireOptions{StopWithin: stopWithin})
	must(t, err)
	return l
}

// patience is a safety net: no step is expected to need a noticeable part of it.
const patience = 2 * time.Minute

// eventually polls for a condition of which nothing notifies.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

var must = suite.Must

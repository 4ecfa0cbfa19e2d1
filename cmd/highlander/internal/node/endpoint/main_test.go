package endpoint

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/rest"

	"highlander/internal/connect/kubeapi"
	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// startServer starts the API server that the tests share, each with a namespace of its own.
var (
	server      *servers.Kubernetes
	startServer = sync.OnceValue(func() (err error) {
		server, err = servers.StartKubernetes()
		return err
	})
)

func TestMain(m *testing.M) {
	requestTimeout = 2 * time.Minute // most tests make one attempt, and the machine may be busy
	code := m.Run()
	if server != nil {
		_ = server.Close()
	}
	os.Exit(code)
}

const (
	sliceName    = "web-highlander-ipv4"
	plainService = "{ports: [{name: http, port: 80, targetPort: 8080}]}"
	podRule      = `  - {apiGroups: [""], resources: [pods], verbs: [get]}`
)

// namespace has an account for the publishers.
type namespace struct {
	t       *testing.T
	admin   client
	account kubeapi.Server
}

// rulesOfTheDocs returns the rules of the Role in docs/guides/leader-election.md.
func rulesOfTheDocs(t *testing.T) string {
	t.Helper()
	return strings.TrimPrefix(manual.Block(t, "guides/leader-election.md", "rules:"), "rules:\n")
}

// newNamespace returns a namespace with the Service "web", unless its spec is empty.
func newNamespace(t *testing.T, serviceSpec, rules string) *namespace {
	t.Helper()
	t.Parallel()
	servers.Need(t, "kube-apiserver")
	must(t, startServer())

	n := &namespace{t: t, admin: client{Server: connect(t, server.Token)}}
	var made meta.PartialObjectMetadata
	n.send(http.MethodPost, "api/v1/namespaces", "metadata: {generateName: test-}", &made)
	n.admin.Namespace = made.Name

	const rbac = "apis/rbac.authorization.k8s.io/v1"
	n.create("api/v1", "serviceaccounts", "metadata: {name: web}")
	n.create(rbac, "roles", "metadata: {name: web}\nrules:\n"+rules)
	n.create(rbac, "rolebindings", "{metadata: {name: web}, roleRef: {kind: Role, name: web}, subjects: [{kind: ServiceAccount, name: web}]}")
	var request struct{ Status struct{ Token string } }
	n.send(http.MethodPost, n.admin.path("api/v1", "serviceaccounts/web/token"), "spec: {}", &request)
	n.account = connect(t, request.Status.Token)
	n.account.Namespace = made.Name

	eventually(t, "the Role applies", func() bool {
		_, err := client{Server: n.account}.getService(t.Context(), "web")
		return hasStatus(err, http.StatusNotFound)
	})
	if serviceSpec != "" {
		n.createService(serviceSpec)
	}
	return n
}

func connect(t *testing.T, token string) kubeapi.Server {
	t.Helper()
	httpClient, err := rest.HTTPClientFor(&rest.Config{BearerToken: token, Insecure: true})
	must(t, err)
	return kubeapi.Server{URL: &url.URL{Scheme: "https", Host: server.Addr}, Client: httpClient}
}

// send makes a request as the administrator. The object is YAML.
func (n *namespace) send(method, path, object string, result any) {
	n.t.Helper()
	body, err := yaml.ToJSON([]byte("---\n" + object))
	must(n.t, err)
	must(n.t, n.admin.do(n.t.Context(), method, path, body, result))
}

func (n *namespace) create(group, resource, object string) {
	n.t.Helper()
	n.send(http.MethodPost, n.admin.path(group, resource), object, nil)
}

func (n *namespace) createService(spec string) {
	n.t.Helper()
	n.create("api/v1", "services", fmt.Sprintf("{metadata: {name: web}, spec: %s}", spec))
}

func (n *namespace) remove(path string) {
	n.t.Helper()
	must(n.t, n.admin.do(n.t.Context(), http.MethodDelete, path, nil, nil))
}

func (n *namespace) slice(name string) endpointSlice {
	n.t.Helper()
	s, err := n.admin.getSlice(n.t.Context(), name)
	must(n.t, err)
	return s
}

// reached returns the addresses in the slice for IPv4.
func (n *namespace) reached() string {
	n.t.Helper()
	var addresses []string
	for _, e := range n.slice(sliceName).Endpoints {
		addresses = append(addresses, e.Addresses...)
	}
	return strings.Join(addresses, " ")
}

func (n *namespace) mustReach(want string) {
	n.t.Helper()
	if got := n.reached(); got != want {
		n.t.Fatalf("the Service reaches %q, want %q", got, want)
	}
}

// holder is a publisher with a lease.
type holder struct {
	*Publisher
	term   *term
	health func(context.Context) error
}

func (n *namespace) holder(address string, token uint64) holder {
	p := newPublisher("web", self{addresses: map[family]string{ipv4: address}}, n.account, suite.Logger())
	p.handOverTime = 0
	return holder{Publisher: p, term: &term{ctx: n.t.Context(), node: "node-" + address, lease: &fakeLease{token: token}, healthy: true}}
}

func (h holder) repair() error { return h.sync(h.term.ctx, h.term) }

// start runs the publisher until the end of the test.
func (h holder) start(t *testing.T) {
	var running sync.WaitGroup
	running.Go(func() { h.Run(t.Context()) })
	t.Cleanup(running.Wait)
}

// work starts work that does nothing. stop calls atStop when the work is told to stop, and waits for it.
func (h holder) work(t *testing.T, atStop func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var working sync.WaitGroup
	working.Go(func() {
		h.while(ctx, h.term.node, h.term.lease, h.health, func(ctx context.Context) {
			<-ctx.Done()
			atStop()
		})
	})
	return func() {
		cancel()
		working.Wait()
	}
}

type fakeLease struct {
	token   uint64
	expires time.Time
	lost    chan struct{}
}

func (l *fakeLease) Token() uint64         { return l.token }
func (l *fakeLease) Expires() time.Time    { return l.expires }
func (l *fakeLease) Done() <-chan struct{} { return l.lost }

// intercept calls before ahead of each request of the publisher. Its error fails the request.
func (h holder) intercept(before func(*http.Request) error) {
	h.api.Client = &http.Client{Transport: interceptor{h.api.Client.Transport, before}}
}

type interceptor struct {
	next   http.RoundTripper
	before func(*http.Request) error
}

func (i interceptor) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := i.before(r); err != nil {
		return nil, err
	}
	return i.next.RoundTrip(r)
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func mustFail(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("the error is %v, want one with %q", err, want)
	}
}

var must = suite.Must

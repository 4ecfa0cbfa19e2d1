package kubernetes_test

import (
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"highlander/internal/test/servers"
	"highlander/kubernetes"
	"highlander/store"
)

// issuer is an OpenID provider whose refresh tokens work once, and an API server that accepts only
// the latest ID token.
type issuer struct {
	kubeconfig string
	expiry     time.Time // of the ID tokens that it issues
	refreshes  atomic.Int64
	refusals   atomic.Int64
}

func idToken(serial int64, expiry time.Time) string {
	return "e30." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"jti":"%d","exp":%d}`, serial, expiry.Unix())) + ".c2ln"
}

// startIssuer also writes a kubeconfig, whose ID token has expired.
func startIssuer(t *testing.T, lifetime time.Duration) *issuer {
	i := &issuer{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig"), expiry: time.Now().Add(lifetime)}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := i.answer(r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(server.Close)

	must(t, servers.WriteKubeconfig(i.kubeconfig, server.Listener.Addr().String(), "", "jobs"))
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	editUser(t, i.kubeconfig, func(user *api.AuthInfo) {
		user.AuthProvider = &api.AuthProviderConfig{Name: "oidc", Config: map[string]string{
			"idp-issuer-url": server.URL, "idp-certificate-authority-data": base64.StdEncoding.EncodeToString(authority),
			"client-id": "kubectl", "client-secret": "secret", "id-token": idToken(0, time.Unix(1, 0)), "refresh-token": "secret-0",
		}}
	})
	return i
}

func (i *issuer) answer(r *http.Request) (status int, body string) {
	n := i.refreshes.Load()
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		return http.StatusOK, `{"token_endpoint":"https://` + r.Host + `/token"}`
	case "/token":
		token := r.FormValue("refresh_token")
		if client, secret, _ := r.BasicAuth(); client != "kubectl" || secret != "secret" || token != fmt.Sprint("secret-", n) {
			i.refusals.Add(1)
			return http.StatusBadRequest, `{"error":"invalid_grant","error_description":"unknown: ` + token + `"}`
		}
		n = i.refreshes.Add(1)
		return http.StatusOK, fmt.Sprintf(`{"access_token":"unused","id_token":%q,"refresh_token":"secret-%d"}`, idToken(n, i.expiry), n)
	}
	if r.Header.Get("Authorization") != "Bearer "+idToken(n, i.expiry) {
		return http.StatusUnauthorized, "{}"
	}
	return http.StatusCreated, `{"apiVersion":"coordination.k8s.io/v1","kind":"Lease"}`
}

// newNode returns a function that sends one request of a new node.
func (i *issuer) newNode(t *testing.T) func() error {
	s := open(t, servers.KubernetesURL("jobs", i.kubeconfig)).Store()
	return func() error { return s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}) }
}

func editUser(t *testing.T, kubeconfig string, edit func(*api.AuthInfo)) {
	t.Helper()
	config, err := clientcmd.LoadFromFile(kubeconfig)
	must(t, err)
	edit(config.AuthInfos["test"])
	must(t, clientcmd.WriteToFile(*config, kubeconfig))
}

func TestNodesShareOIDCTokensThroughTheKubeconfig(t *testing.T) {
	for lifetime, want := range map[time.Duration]int64{time.Hour: 1, time.Second: 4} {
		i := startIssuer(t, lifetime)
		a, b := i.newNode(t), i.newNode(t)
		for _, request := range []func() error{a, b, a, b} {
			must(t, request())
		}
		if got := i.refreshes.Load(); got != want {
			t.Errorf("tokens that last %v were refreshed %d times, want %d", lifetime, got, want)
		}
	}
}

// The nodes share nothing but the file, as processes do.
func TestConcurrentNodesSpendARefreshTokenOnce(t *testing.T) {
	const nodes = 8
	i := startIssuer(t, time.Hour)
	var requests []func() error
	for range nodes {
		requests = append(requests, i.newNode(t))
	}
	results := make(chan error)
	for _, request := range requests {
		go func() { results <- request() }()
	}
	for range nodes {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
	if refreshes, refusals := i.refreshes.Load(), i.refusals.Load(); refreshes != 1 || refusals != 0 {
		t.Errorf("got %d refreshes and %d refusals, want 1 and 0", refreshes, refusals)
	}
}

func TestRefusedRefreshTokenIsNotSentWithEachRequest(t *testing.T) {
	const requests = 20
	i := startIssuer(t, time.Hour)
	editUser(t, i.kubeconfig, func(user *api.AuthInfo) { user.AuthProvider.Config["refresh-token"] = "spent" })
	request := i.newNode(t)
	for range requests {
		if err := request(); !strings.Contains(fmt.Sprint(err), "invalid_grant") {
			t.Fatalf("got %v, want the refusal", err)
		}
	}
	if got := i.refusals.Load(); got >= requests/2 {
		t.Errorf("%d requests sent the token %d times", requests, got)
	}

	editUser(t, i.kubeconfig, func(user *api.AuthInfo) { user.AuthProvider.Config["refresh-token"] = "secret-0" })
	must(t, request())
}

func TestFailedOIDCRefreshIsExplainedAndANewLoginEndsIt(t *testing.T) {
	for _, test := range []struct{ key, value, want string }{
		{"refresh-token", "secret-spent", "400 Bad Request invalid_grant: if that lasts, log in again"},
		{"refresh-token", "", "the kubeconfig has no refresh-token"},
		{"idp-certificate-authority-data", "", "failed to verify certificate"},
		{"idp-certificate-authority-data", "no base64", "idp-certificate-authority: "},
	} {
		i := startIssuer(t, time.Hour)
		editUser(t, i.kubeconfig, func(user *api.AuthInfo) { user.AuthProvider.Config[test.key] = test.value })
		request := i.newNode(t)
		if got := fmt.Sprint(request()); !strings.Contains(got, test.want) || strings.Contains(got, "secret") {
			t.Errorf("%s=%q: got %s, want %q and no secret", test.key, test.value, got, test.want)
		}

		editUser(t, i.kubeconfig, func(user *api.AuthInfo) { user.AuthProvider.Config["id-token"] = idToken(0, i.expiry) })
		must(t, request())
	}
}

func TestRemovedAuthProvidersAreRefusedWithTheirSuccessors(t *testing.T) {
	for name, successor := range map[string]string{"gcp": "gke-gcloud-auth-plugin", "azure": "kubelogin"} {
		kubeconfig := writeKubeconfig(t)
		editUser(t, kubeconfig, func(user *api.AuthInfo) { user.AuthProvider = &api.AuthProviderConfig{Name: name} })
		if _, err := kubernetes.Open(servers.KubernetesURL("jobs", kubeconfig)); !strings.Contains(fmt.Sprint(err), successor) {
			t.Errorf("%s: got %v, want an error that names %s", name, err, successor)
		}
	}
}

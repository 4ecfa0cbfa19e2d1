package kubernetes_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	rbac "k8s.io/api/rbac/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	typed "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/kubernetes"
	"highlander/store"
	"highlander/store/storetest"
)

// kubeconfigWith writes a kubeconfig with these fields of its cluster and its user, in YAML.
func kubeconfigWith(t *testing.T, cluster, user string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(path, fmt.Appendf(nil, `current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {%s}}]
users: [{name: u, user: {%s}}]
`, cluster, user), 0o600))
	return path
}

// execUser returns the fields of a user whose exec plug-in prints these credentials.
func execUser(t *testing.T, credentials map[string]string) string {
	t.Helper()
	const version = "client.authentication.k8s.io/v1"
	output, err := json.Marshal(map[string]any{"apiVersion": version, "kind": "ExecCredential", "status": credentials})
	must(t, err)
	path := filepath.Join(t.TempDir(), "credentials")
	must(t, os.WriteFile(path, output, 0o600))
	return fmt.Sprintf("exec: {apiVersion: %s, interactiveMode: Never, command: cat, args: [%q]}", version, path)
}

// allowCertificate gives the account's rights to the user that the server's certificate names.
func (r *rights) allowCertificate() {
	r.t.Helper()
	_, err := r.admin.RbacV1().RoleBindings(r.namespace).Create(r.t.Context(), &rbac.RoleBinding{
		Name:     "certificate",
		RoleRef:  r.binding.RoleRef,
		Subjects: []rbac.Subject{{Kind: rbac.UserKind, Name: "highlander test"}},
	}, meta.CreateOptions{})
	must(r.t, err)
}

func TestLogins(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	n.rights.allowCertificate()
	ip, _, _ := net.SplitHostPort(n.addr())
	cert, key := shared.server.CertFile, shared.server.KeyFile
	otherCert, otherKey, err := servers.WriteSelfSigned(t.TempDir(), ip)
	must(t, err)
	proxy, err := netproxy.New(n.addr())
	must(t, err)
	defer proxy.Close()

	read := func(path string) []byte {
		text, err := os.ReadFile(path)
		must(t, err)
		return text
	}
	inline := func(path string) string { return base64.StdEncoding.EncodeToString(read(path)) }
	cluster := func(addr, ca string) string {
		return fmt.Sprintf("server: %q, certificate-authority: %q", "https://"+addr, ca)
	}
	files := func(cert, key string) string { return fmt.Sprintf("client-certificate: %q, client-key: %q", cert, key) }
	verified, misnamed := cluster(n.addr(), cert), cluster(strings.Replace(proxy.Addr(), "127.0.0.1", "localhost", 1), cert)
	token := "token: " + n.access.BearerToken

	ways := map[string]func(kubeconfig string) (*store.Cluster, error){
		"URL": func(kubeconfig string) (*store.Cluster, error) {
			return kubernetes.Open(servers.KubernetesURL(n.name, kubeconfig))
		},
		"client": func(kubeconfig string) (*store.Cluster, error) {
			config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
			if err != nil {
				return nil, err
			}
			return kubernetes.New(typed.NewForConfigOrDie(config).Leases(n.name))
		},
	}
	for _, c := range []struct {
		name, cluster, user string
		refusal             string // a part of the error; "" if the login succeeds
	}{
		{"token", verified, token, ""},
		{"token of a plug-in", verified, execUser(t, map[string]string{"token": n.access.BearerToken}), ""},
		{"certificate", verified, files(cert, key), ""},
		{"certificate of a plug-in", verified, execUser(t, map[string]string{"clientCertificateData": string(read(cert)), "clientKeyData": string(read(key))}), ""},
		{
			"inline certificates", fmt.Sprintf("server: %q, certificate-authority-data: %s", n.server.Host, inline(cert)),
			"client-certificate-data: " + inline(cert) + ", client-key-data: " + inline(key), "",
		},
		{"tls-server-name", misnamed + ", tls-server-name: " + ip, token, ""},
		{"wrong token", verified, "token: wrong", "does not accept the credentials"},
		{"no certificate", verified, "", `User "system:anonymous" cannot`},
		{"untrusted certificate", verified, files(otherCert, otherKey), "does not accept the credentials"},
		{"wrong authority", cluster(n.addr(), otherCert), token, "signed by unknown authority"},
		{"wrong name", misnamed, token, "wanted to match localhost"},
	} {
		kubeconfig := kubeconfigWith(t, c.cluster, c.user)
		for way, open := range ways {
			t.Run(c.name+"/"+way, func(t *testing.T) {
				node, err := open(kubeconfig)
				must(t, err)
				s := node.Store()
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

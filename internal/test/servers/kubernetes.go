package servers

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
)

// Kubernetes is a kube-apiserver with RBAC on an etcd, without controllers, scheduler and nodes. The
// program is in the package kubernetes-server of conda-forge, and on dl.k8s.io. Crash, Freeze and
// so on are for the kube-apiserver alone.
type Kubernetes struct {
	*Process
	Addr  string // host:port
	Token string // of the administrator

	// The server's certificate, from [WriteSelfSigned]. The server also accepts it from a client,
	// as a user without rights.
	CertFile, KeyFile string

	etcd *Etcd
}

// StartKubernetes starts a server, which takes some seconds. The arguments are for [StartEtcd].
func StartKubernetes(etcdArgs ...string) (*Kubernetes, error) {
	s := &Kubernetes{Addr: FreeAddr(), Token: rand.Text()}
	var err error
	if s.etcd, err = StartEtcd(1, etcdArgs...); err != nil {
		return nil, err
	}
	if s.Process, err = Start("kubernetes", s.command, s.isReady); err != nil {
		return nil, errors.Join(err, s.etcd.Close())
	}
	if err := WriteKubeconfig(s.Kubeconfig(), s.Addr, s.Token, "default"); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close ends the server at once and removes what it wrote.
func (s *Kubernetes) Close() error { return errors.Join(s.Process.Close(), s.etcd.Close()) }

// PIDs returns the process ids of the kube-apiserver, if it runs, and of its etcd.
func (s *Kubernetes) PIDs() []int { return append(s.Process.PIDs(), s.etcd.PIDs()...) }

// command returns the command that runs the server. The first time, it makes the certificate, and
// the key for the tokens of service accounts.
func (s *Kubernetes) command(p *Process) (*exec.Cmd, error) {
	tokens, accounts := p.File("tokens.csv"), p.File("accounts.key")
	host, port, _ := net.SplitHostPort(s.Addr)
	if s.CertFile == "" {
		var certErr error
		s.CertFile, s.KeyFile, certErr = WriteSelfSigned(p.File(""), host)
		key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		der, derErr := x509.MarshalECPrivateKey(key)
		if err := errors.Join(certErr, keyErr, derErr,
			os.WriteFile(tokens, []byte(s.Token+",admin,admin,system:masters\n"), 0o600),
			os.WriteFile(accounts, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600),
		); err != nil {
			return nil, err
		}
	}
	cmd := exec.Command("kube-apiserver", "--etcd-servers=http://"+s.etcd.Endpoints()[0],
		"--bind-address="+host, "--advertise-address="+host, "--secure-port="+port, "--cert-dir="+p.File("tls"),
		"--tls-cert-file="+s.CertFile, "--tls-private-key-file="+s.KeyFile, "--client-ca-file="+s.CertFile,
		"--token-auth-file="+tokens, "--authorization-mode=RBAC", "--service-account-issuer=https://highlander.test",
		"--service-account-key-file="+accounts, "--service-account-signing-key-file="+accounts,
		"--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none",
	)
	if strings.HasPrefix(wantedRelease("kubernetes"), "1.1") { // before 1.20, each server also takes port 8080
		cmd.Args = append(cmd.Args, "--insecure-port=0")
	}
	return cmd, nil
}

func (s *Kubernetes) isReady(*Process) bool { return isOK("https://" + s.Addr + "/readyz") }

// Request sends a request as the administrator, with a body in YAML or JSON, and returns the JSON
// of the answer.
func (s *Kubernetes) Request(ctx context.Context, method, path, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+s.Addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+s.Token)
	request.Header.Set("Content-Type", "application/yaml")
	answer, err := trustingTransport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()

	data, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode >= http.StatusBadRequest {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, data)
	}
	return data, err
}

// NewNamespace creates a namespace with a random name.
func (s *Kubernetes) NewNamespace(ctx context.Context) (name string, err error) {
	name = "test-" + strings.ToLower(rand.Text())
	_, err = s.Request(ctx, http.MethodPost, "/api/v1/namespaces", "metadata: {name: "+name+"}")
	return name, err
}

// Kubeconfig is a file for the administrator, with the namespace "default".
func (s *Kubernetes) Kubeconfig() string { return s.File("kubeconfig") }

// URL is a cluster URL, for the administrator and the namespace "default".
func (s *Kubernetes) URL() string { return KubernetesURL("default", s.Kubeconfig()) }

// KubernetesURL is the cluster URL of a namespace.
func KubernetesURL(namespace, kubeconfig string) string {
	return "kubernetes://" + namespace + "?kubeconfig=" + url.QueryEscape(kubeconfig)
}

// WriteKubeconfig writes a kubeconfig file for whoever has a token. The client does not verify the
// server, so addr may be that of a proxy.
func WriteKubeconfig(path, addr, token, namespace string) error {
	return os.WriteFile(path, fmt.Appendf(nil, `apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://%s", insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: "%s"}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}]
current-context: test
`, addr, token, namespace), 0o600)
}

//go:build unix

package e2e

import (
	"testing"

	"highlander/internal/test/servers"
)

func init() { serverKinds["kubernetes"] = startKubernetes }

func startKubernetes(t *testing.T) *testServer {
	t.Helper()
	servers.Need(t, "kube-apiserver")
	s, err := servers.StartKubernetes()
	must(t, err)
	return &testServer{
		serverProcess: s,
		url:           s.URL(),
		other: func(t *testing.T) string {
			namespace, err := s.NewNamespace(t.Context())
			must(t, err)
			return servers.KubernetesURL(namespace, s.Kubeconfig())
		},
	}
}

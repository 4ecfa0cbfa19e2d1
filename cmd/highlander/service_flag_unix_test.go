//go:build unix

package main

import (
	"net/http"
	neturl "net/url"
	"os"
	"strings"
	"syscall"
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/test/servers"
)

// The leases are in an embedded cluster. Package endpoint has the tests of the slices themselves.
func TestServiceFollowsTheHolder(t *testing.T) {
	t.Parallel()
	for name, command := range map[string][]string{"run": {"--", "sleep", "1000"}, "elect": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			admin, namespace, kubeconfig := newKubernetesNamespace(t)
			startPod := func(url, ip string) (*process, string) {
				p := prepare(t, roleHighlander, append([]string{name, "--id", "web", "--service", "web", "--http", "0", "--cluster", url}, command...)...)
				p.cmd.Env = append(p.cmd.Env, "KUBECONFIG="+kubeconfig, "POD_IP="+ip)
				p.start()
				return p, httpAddr(p)
			}
			reaches := func(want string) {
				pollUntil(t, "the Service reaches "+want, func() bool {
					slice, err := admin.DiscoveryV1().EndpointSlices(namespace).Get(t.Context(), "web-highlander-ipv4", meta.GetOptions{})
					var addresses []string
					for _, e := range slice.Endpoints {
						addresses = append(addresses, e.Addresses...)
					}
					return err == nil && strings.Join(addresses, " ") == want
				})
			}

			urls := steadyURLs(t)
			first, addr := startPod(urls[0], "10.1.0.1")
			first.stderr.has("child started")
			first.stderr.has("level=ERROR", "does not exist")
			pollUntil(t, "/readyz fails for the missing Service", func() bool {
				response, body := httpGet(t, addr, "/readyz")
				return response.StatusCode != http.StatusOK && strings.Contains(body, "does not exist")
			})
			awaitStrictStatus(t, urls[0], "web: stuck since")

			var service core.Service
			must(t, yaml.Unmarshal([]byte(docBlock(t, "elect.md", "yaml", "apiVersion: v1")), &service))
			_, err := admin.CoreV1().Services(namespace).Create(t.Context(), &service, meta.CreateOptions{})
			must(t, err)
			reaches("10.1.0.1")
			awaitStrictStatus(t, urls[0], "web: no standby")

			second, addr := startPod(urls[1], "10.1.0.2")
			second.stderr.has("another node holds the id")
			pollUntil(t, "the standby is ready", func() bool {
				response, _ := httpGet(t, addr, "/readyz")
				return response.StatusCode == http.StatusOK
			})
			first.signal(os.Kill)
			reaches("10.1.0.2")

			second.signal(syscall.SIGTERM)
			reaches("")
			if n := first.stderr.count("does not exist"); n != 1 {
				t.Errorf("the missing Service was logged %d times", n)
			}
		})
	}
}

func awaitStrictStatus(t *testing.T, url, problem string) {
	t.Helper()
	pollUntil(t, "status shows "+problem, func() bool {
		var out strings.Builder
		code := execute([]string{"status", "--strict", "--cluster", url}, &out, &out)
		return strings.Contains(out.String(), problem) && (code == 0) == strings.Contains(problem, "no standby")
	})
}

// newKubernetesNamespace returns a new namespace on the shared server, and a kubeconfig that names it.
func newKubernetesNamespace(t *testing.T) (admin *kubernetes.Clientset, namespace, kubeconfig string) {
	t.Helper()
	url, err := neturl.Parse(sharedServer(t, "kubernetes", startKubernetes).other(t))
	must(t, err)
	access, err := clientcmd.BuildConfigFromFlags("", url.Query().Get("kubeconfig"))
	must(t, err)
	access.QPS = -1
	admin, err = kubernetes.NewForConfig(access)
	must(t, err)

	kubeconfig = writeFile(t, "kubeconfig", "", 0o600)
	must(t, servers.WriteKubeconfig(kubeconfig, strings.TrimPrefix(access.Host, "https://"), access.BearerToken, url.Host))
	return admin, url.Host, kubeconfig
}

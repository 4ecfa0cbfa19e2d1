package kubernetes_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeclient "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"

	"highlander/internal/test/servers"
	"highlander/kubernetes"
	"highlander/store"
)

// writeKubeconfig writes one whose context has the namespace "theirs".
func writeKubeconfig(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, servers.WriteKubeconfig(path, "127.0.0.1:1", "token", "theirs"))
	return path
}

func TestBadURLs(t *testing.T) {
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "none"))
	t.Setenv("HOME", t.TempDir())
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	good := "kubeconfig=" + writeKubeconfig(t)
	broken := filepath.Join(t.TempDir(), "broken")
	must(t, os.WriteFile(broken, []byte("{"), 0o600))
	_, missing := os.Stat("/no") // the text depends on the system
	for url, want := range map[string]string{
		"gossip://x":                                `kubernetes://NAMESPACE/PREFIX is allowed`,
		"kubernetes:x":                              `kubernetes://NAMESPACE/PREFIX is allowed`,
		"kubernetes://me@x":                         `kubernetes://NAMESPACE/PREFIX is allowed`,
		"kubernetes://x/y/z":                        `prefix "y/z": at most 40 characters are allowed: a-z, 0-9, and '-' between them`,
		"kubernetes://x?prefix=My.App":              `prefix "My.App": at most 40 characters`,
		"kubernetes://x/" + strings.Repeat("a", 41): `at most 40 characters`,
		"kubernetes://x/y?prefix=z":                 `the prefix is given twice`,
		"kubernetes://x#y":                          `'#' is not allowed (in a value it is written %23)`,
		"kubernetes://x?label=y":                    `unknown parameter "label"; allowed are name, ttl, ride-out, prefix, kubeconfig, context`,
		"kubernetes://x?ttl=15":                     `ttl=15: 1s to 10m are allowed, such as 12s`,
		"kubernetes://x?ttl=11m&" + good:            `TTL is 11m0s; 1s to 10m0s are allowed`,
		"kubernetes://x?name=a%23b&" + good:         `Name "a#b": '#', spaces and control characters are not allowed`,
		"kubernetes://x":                            `this is no pod, and there is no kubeconfig: give one as kubeconfig=FILE, or in KUBECONFIG`,
		"kubernetes://":                             `this is no pod, and there is no kubeconfig: give one as kubeconfig=FILE, or in KUBECONFIG`,
		"kubernetes://x?kubeconfig=/no":             "kubeconfig: " + missing.Error(),
		"kubernetes://Bad_one?" + good:              `namespace "Bad_one": a lowercase RFC 1123 label must consist of`,
		"kubernetes://x?context=other&" + good:      `context "other" does not exist`,
		"kubernetes://x?kubeconfig=" + broken:       `error loading config file "` + broken + `"`,
	} {
		c, err := kubernetes.Open(url)
		if err == nil {
			t.Errorf("%s: no error", url)
			_ = c.Close()
			continue
		}
		if got := err.Error(); !strings.Contains(got, want) || strings.Contains(got, "\n") {
			t.Errorf("%s\n got %s\nwant %s", url, got, want)
		}
	}
}

func TestAPodWithoutATokenIsToldToMountIt(t *testing.T) {
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "none"))
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	t.Setenv("KUBERNETES_SERVICE_PORT", "") // a token of the machine that runs the test does not count
	for _, url := range []string{"kubernetes://", "kubernetes://x"} {
		if _, err := kubernetes.Open(url); err == nil || !strings.Contains(err.Error(), "set automountServiceAccountToken: true") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestTheNamespaceMayBeThatOfTheKubeconfig(t *testing.T) {
	n := newNamespace(t, sharedServer(t))
	_, kubeconfig, _ := strings.Cut(n.url(n.access), "?")
	s := openStore(t, "kubernetes://?"+kubeconfig)
	defer s.Close()
	must(t, s.Swap(t.Context(), store.Record{Key: "id/worker", Value: "there"}))
	if _, err := n.leases().Get(t.Context(), "highlander.id.worker", meta.GetOptions{}); err != nil {
		t.Error(err)
	}
}

func TestOptionsOverrideTheURL(t *testing.T) {
	c, err := kubernetes.Open("kubernetes://x?name=url&ttl=5s&kubeconfig="+writeKubeconfig(t), store.WithName("option"), store.WithTTL(40*time.Second))
	must(t, err)
	defer c.Close()
	if !strings.HasPrefix(c.Node(), "option#") || c.CheckStopWithin(19*time.Second) != nil {
		t.Errorf("node %s has another name or TTL", c.Node())
	}
}

func TestBadArguments(t *testing.T) {
	if _, err := kubernetes.New(nil); err == nil || err.Error() != "the client is nil" {
		t.Errorf("without a client: %v", err)
	}
	client := kubeclient.NewForConfigOrDie(&rest.Config{})
	if _, err := kubernetes.New(client.CoordinationV1().Leases("")); err == nil || !strings.HasPrefix(err.Error(), `namespace "": `) {
		t.Errorf("without a namespace: %v", err)
	}
	if _, err := kubernetes.New(fake.NewClientset().CoordinationV1().Leases("x"), store.WithTTL(time.Hour)); err == nil || !strings.Contains(err.Error(), "TTL is 1h0m0s") {
		t.Errorf("with a TTL of an hour: %v", err)
	}
}

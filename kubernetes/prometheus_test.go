package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
)

func TestTheRuleOfTheManualDropsOnlyOurOwnerSeries(t *testing.T) {
	t.Parallel()
	servers.Need(t, "prometheus")
	n := newNamespace(t, sharedServer(t))
	for _, prefix := range []string{"", "&prefix=billing-2"} {
		l := acquire(t, open(t, n.url(n.access)+prefix), "shop/Daily report", 0)
		must(t, l.Save(t.Context(), []byte("saved")))
	}
	ours, err := n.leases().List(t.Context(), meta.ListOptions{})
	must(t, err)
	if len(ours.Items) < 6 {
		t.Fatalf("%d objects, want a session, an id and a checkpoint for each prefix", len(ours.Items))
	}

	// The metrics and labels are those of internal/store/lease.go in kube-state-metrics.
	var exported strings.Builder
	export := func(lease, holder string) {
		fmt.Fprintf(&exported, "kube_lease_owner{lease=%q,owner_kind=\"\",owner_name=\"\",namespace=%q,lease_holder=%q} 1\n", lease, n.name, holder)
		fmt.Fprintf(&exported, "kube_lease_renew_time{lease=%q,namespace=%q} 1\n", lease, n.name)
	}
	var want []string
	for _, o := range ours.Items {
		export(o.Name, *o.Spec.HolderIdentity)
		want = append(want, "kube_lease_renew_time "+o.Name)
	}
	// Each Kubernetes node has a Lease with its host name.
	for _, foreign := range []string{"kube-scheduler", "highlander", "highlander-1.example.com", "my-highlander.id.worker"} {
		export(foreign, "someone")
		want = append(want, "kube_lease_renew_time "+foreign, "kube_lease_owner "+foreign)
	}
	slices.Sort(want)

	rule := manual.Block(t, "clusters/kubernetes.md", "metric_relabel_configs:")
	if got := scrapeLeases(t, exported.String(), rule); !slices.Equal(got, want) {
		t.Errorf("Prometheus has stored\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// scrapeLeases lets Prometheus scrape the exported text, with more settings for its job. It returns
// "METRIC LEASE" for each stored series, sorted.
func scrapeLeases(t *testing.T, exported, settings string) (series []string) {
	t.Helper()
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		_, _ = io.WriteString(w, exported)
	}))
	defer exporter.Close()
	config := fmt.Sprintf(`scrape_configs:
- job_name: kube-state-metrics
  scrape_interval: 1s
  static_configs: [{targets: [%q]}]
  %s`, exporter.Listener.Addr(), strings.ReplaceAll(settings, "\n", "\n  "))

	addr := servers.FreeAddr()
	prometheus, err := servers.Start("prometheus", func(p *servers.Process) (*exec.Cmd, error) {
		cmd := exec.Command("prometheus", "--config.file="+p.File("config.yml"), "--storage.tsdb.path="+p.File("data"), "--web.listen-address="+addr)
		return cmd, os.WriteFile(p.File("config.yml"), []byte(config), 0o600)
	}, func(*servers.Process) bool {
		series = queryLeases(addr)
		return len(series) > 0 // the samples of a scrape become visible together
	})
	must(t, err)
	must(t, prometheus.Close())
	slices.Sort(series)
	return series
}

// queryLeases returns "METRIC LEASE" for each current series, or nothing while Prometheus starts.
func queryLeases(addr string) (series []string) {
	response, err := http.Get("http://" + addr + "/api/v1/query?query=" + url.QueryEscape(`{lease!=""}`))
	if err != nil {
		return nil
	}
	defer func() { _ = response.Body.Close() }()
	var answer struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if json.NewDecoder(response.Body).Decode(&answer) != nil {
		return nil
	}
	for _, r := range answer.Data.Result {
		series = append(series, r.Metric["__name__"]+" "+r.Metric["lease"])
	}
	return series
}

package node

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"highlander/highlandertest"
)

func get(h http.Handler, path string) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
	return answer
}

func TestJoiningNodeIsAliveButNotReady(t *testing.T) {
	for path, want := range map[string]int{"/healthz": 200, "/readyz": 503, "/holder": 503, "/": 503} {
		if got := get(new(httpPages), path).Code; got != want {
			t.Errorf("%s answers %d, want %d", path, got, want)
		}
	}
}

// The bubble does not end while a page is left open.
func TestSetReplacesProbesAndMetricsAndClosesThePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New().Node("a")
		defer func() { _ = cluster.Close() }()
		var pages httpPages
		defer pages.Close()

		pages.Set(cluster, http.NotFoundHandler(), prometheus.NewGauge(prometheus.GaugeOpts{Name: "earlier_job"}))
		pages.Set(cluster, http.RedirectHandler("/", http.StatusFound), prometheus.NewGauge(prometheus.GaugeOpts{Name: "later_job"}))

		if got := get(&pages, "/readyz").Code; got != http.StatusFound {
			t.Errorf("/readyz answers %d", got)
		}
		if got := get(&pages, "/metrics").Body.String(); strings.Contains(got, "earlier_job") || !strings.Contains(got, "later_job") {
			t.Errorf("/metrics answers\n%s", got)
		}
	})
}

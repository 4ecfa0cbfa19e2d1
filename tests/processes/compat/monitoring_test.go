//go:build unix

package compat

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/internal/connect/pagetoken"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// What scripts, load balancers and Prometheus read from a holder and a standby.
func TestMonitoringStays(t *testing.T) {
	t.Parallel()
	for _, kind := range []struct {
		name            string
		status, metrics []string // beyond those of every cluster
	}{
		{name: "embedded", status: []string{"coordinator string", "expect float64", "members.addr string"}},
		{name: "etcd", status: []string{"server string"}, metrics: []string{"highlander_lease_remaining_seconds gauge {id}"}},
	} {
		t.Run(kind.name, func(t *testing.T) {
			forEachRelease(t, func(t *testing.T, r *release) {
				urls, dir := startCluster(t, kind.name), t.TempDir()
				events := filepath.Join(dir, "events")
				nodes := map[string]string{"a": servers.FreeAddr(), "b": servers.FreeAddr()}
				r.startNode(t, withName(urls[0], "a"), dir, "--http", nodes["a"], "--events", events)
				r.startNode(t, withName(urls[1], "b"), dir, "--http", nodes["b"], "--events", events)
				ui := servers.FreeAddr()
				r.start(t, "ui", "--cluster", urls[0], "--http", ui, "--allow-move")

				eventually(t, "status --json", func() error { return checkStatus(t, r, urls[0], kind.status) })
				// whileOn repeats the move with the check, in case a busy machine causes a take-over.
				whileOn := func(holder, what string, check func() error) {
					eventually(t, what, func() error {
						if _, err := get(nodes[holder], "/holder", http.StatusOK); err != nil {
							return errors.Join(err, post(ui, "/api/move", url.Values{"id": {jobID}, "to": {holder}}))
						}
						return check()
					})
				}
				for _, holder := range []string{"b", "a", "b"} {
					whileOn(holder, "POST /api/move", func() error {
						_, err := get(ui, "/api/state", http.StatusOK) // adds the holder to the history
						return err
					})
				}
				whileOn("b", "routes", func() error { return checkRoutes(nodes["b"], nodes["a"]) })
				eventually(t, "the history in status --json", func() error { return checkHistory(t, r, urls[0]) })
				eventually(t, "/api/state", func() error { return checkState(r, ui) })
				whileOn("b", "/metrics", func() error { return checkMetrics(r, nodes["b"], kind.metrics) })
				eventually(t, "--events", func() error { return checkEvents(events) })
			})
		})
	}
}

func checkStatus(t *testing.T, r *release, url string, more []string) error {
	text, err := r.run(t, "status", "--json", "--cluster", url)
	if err != nil {
		return err
	}
	return hasFields(text, slices.Concat(more, []string{
		"members.node string", "members.since string",
		"holders.id string", "holders.node string", "holders.token float64", "holders.since string", "holders.next string",
	})...)
}

// checkHistory checks the fields of the history in the status, after a move.
func checkHistory(t *testing.T, r *release, url string) error {
	text, err := r.run(t, "status", "--json", "--cluster", url)
	if err != nil {
		return err
	}
	id, err := r.run(t, "status", "--json", "--check", jobID, "--cluster", url)
	if err != nil {
		return err
	}

	idFields := []string{
		"ids.id string", "ids.state string",
		"ids.holder.id string", "ids.holder.node string", "ids.holder.since string", "ids.holder.next string",
		"ids.holder.token float64", "ids.holder.token_string string",
		"ids.history.time string", "ids.history.node string", "ids.history.reason string",
	}
	return errors.Join(
		hasFields(text, "members.release string", "members.ids float64", "holders.token_string string",
			"news.time string", "news.text string", "news.count float64"),
		hasFields(text, idFields...),
		hasFields(`{"ids":`+id+`}`, idFields...),
	)
}

func checkRoutes(holder, standby string) error {
	for _, addr := range []string{holder, standby} {
		for _, path := range []string{"/", "/api/state", "/metrics", "/healthz", "/readyz"} {
			if _, err := get(addr, path, http.StatusOK); err != nil {
				return err
			}
		}
	}
	_, err := get(standby, "/holder", http.StatusServiceUnavailable)
	return err
}

func checkState(r *release, addr string) error {
	text, err := get(addr, "/api/state", http.StatusOK)
	if err != nil {
		return err
	}
	want := []string{
		"title string", "time string", "moves bool",
		"nodes.node string", "nodes.since string",
		"ids.id string", "ids.next string",
		"ids.spans.node string", "ids.spans.token float64", "ids.spans.from string", "ids.spans.until string",
		"news.time string", "news.text string",
	}
	want = append(want, "nodes.release string", "news.count float64", "ids.state string", "ids.spans.token_string string",
		"ids.history.time string", "ids.history.node string", "ids.history.reason string")
	want = append(want, "severity string", "headline string", "job_control bool", "seen string")
	want = append(want, "cluster string")
	return hasFields(text, want...)
}

// awaitPageFields waits until /api/state has the given fields.
func awaitPageFields(t *testing.T, addr string, fields ...string) {
	t.Helper()
	eventually(t, "/api/state", func() error {
		text, err := get(addr, "/api/state", http.StatusOK)
		if err != nil {
			return err
		}
		return hasFields(text, fields...)
	})
}

var (
	metricAndSample = regexp.MustCompile(`(?m)^# TYPE (\w+ \w+)\n\w+(\{.*\})?`)
	labelValue      = regexp.MustCompile(`="[^"]*"`)
)

func checkMetrics(r *release, holder string, more []string) error {
	want := []string{
		"highlander_running gauge {id}",
		"highlander_done gauge {id}",
		"highlander_has_holder gauge {id}",
		"highlander_restarts gauge {id}",
		"highlander_holder_changes_total counter {id}",
		"highlander_overlaps_total counter {id}",
		"highlander_holder_since_timestamp_seconds gauge {id}",
		"highlander_members gauge",
		"go_goroutines gauge",
	}
	want = append(want,
		"highlander_failures_total counter {id}",
		"highlander_health_check_failures_total counter {id}",
		"highlander_unhealthy_total counter {id}",
		"highlander_hung gauge {id}",
		"highlander_backing_off gauge {id}",
		"highlander_ineligible gauge {id}",
	)
	return hasMetrics(holder, append(want, more...)...)
}

// hasMetrics checks that a node serves metrics, each given as "NAME TYPE {LABELS}".
func hasMetrics(addr string, want ...string) error {
	text, err := get(addr, "/metrics", http.StatusOK)
	if err != nil {
		return err
	}
	var got []string
	for _, match := range metricAndSample.FindAllStringSubmatch(text, -1) {
		got = append(got, strings.TrimSpace(match[1]+" "+labelValue.ReplaceAllString(match[2], "")))
	}
	return containsAll(got, want)
}

func checkEvents(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return hasFields(`{"line":[`+strings.Join(lines, ",")+`]}`,
		"line.time string", "line.event string", "line.id string", "line.node string", "line.token float64", "line.cause string")
}

var client = &http.Client{Timeout: suite.Timeout, Transport: withToken{}}

const pageToken = "0123456789abcdef"

// withToken sends the page's token with each request.
type withToken struct{}

func (withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(pagetoken.Header, pageToken)
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

func get(addr, path string, status int) (string, error) {
	response, err := client.Get("http://" + addr + path)
	if err != nil {
		return "", err
	}
	return readBody(response, status)
}

func post(addr, path string, form url.Values) error {
	response, err := client.PostForm("http://"+addr+path, form)
	if err != nil {
		return err
	}
	_, err = readBody(response, http.StatusNoContent)
	return err
}

func readBody(response *http.Response, status int) (string, error) {
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != status {
		err = fmt.Errorf("%s: %s, want %d: %s", response.Request.URL, response.Status, status, body)
	}
	return string(body), err
}

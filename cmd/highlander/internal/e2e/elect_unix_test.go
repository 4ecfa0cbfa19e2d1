//go:build unix

package e2e

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/elect"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// replica is a sidecar, and the program that asks it.
type replica struct {
	*process
	addr string

	believes time.Time // until when the program takes itself for the leader
	token    uint64    // of the last yes
}

func startSidecar(t *testing.T, url string, flags ...string) *replica {
	t.Helper()
	p := start(t, append([]string{"elect", "--id", "web", "--http", "0", "--cluster", url}, flags...)...)
	return &replica{process: p, addr: httpAddr(p)}
}

// httpAddr returns the address at which a process serves its pages.
func httpAddr(p *process) string {
	p.t.Helper()
	_, url, _ := strings.Cut(p.stderr.next("serving the page"), "url=http://")
	return strings.TrimSuffix(url, "/")
}

func httpGet(t *testing.T, addr, path string) (*http.Response, string) {
	t.Helper()
	response, err := http.Get("http://" + addr + path)
	must(t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return response, string(body)
}

func (r *replica) ask() (answer elect.Answer) {
	r.t.Helper()
	sent := time.Now()
	_, body := httpGet(r.t, r.addr, "/leader")
	must(r.t, json.Unmarshal([]byte(body), &answer))

	if answer.Leader != (answer.ValidMS > 0) || answer.Leader != (answer.Token != "") || answer.ValidMS > 1000 {
		r.t.Fatalf("the answer is %s", body)
	}
	if answer.Leader {
		r.believes = sent.Add(time.Duration(answer.ValidMS) * time.Millisecond)
		r.token, _ = strconv.ParseUint(answer.Token, 10, 64)
	}
	return answer
}

func (r *replica) awaitYes() {
	r.t.Helper()
	pollUntil(r.t, "the replica leads", func() bool { return r.ask().Leader })
}

// succeeds waits until r leads, which must be after the last yes of earlier has run out.
func (r *replica) succeeds(earlier *replica) {
	r.t.Helper()
	r.awaitYes()
	if overlap := time.Until(earlier.believes); overlap > 0 {
		r.t.Errorf("two replicas lead for %v", overlap)
	}
	if r.token <= earlier.token {
		r.t.Errorf("the token %d follows %d", r.token, earlier.token)
	}
}

// startPair starts a leader that has just said yes, and a standby. The flags are the leader's.
func startPair(t *testing.T, urls []string, flags ...string) (first, second *replica) {
	t.Helper()
	first = startSidecar(t, urls[0], flags...)
	first.awaitYes()
	second = startSidecar(t, urls[1])
	pollUntil(t, "the standby knows the leader", func() bool {
		answer := second.ask()
		return answer.Holder != "" && answer.Holder == first.ask().Node
	})
	second.stderr.has("waiting for the lease")
	first.awaitYes()
	return first, second
}

// steadyURLs returns the URLs of two embedded nodes that a busy machine does not make look frozen.
func steadyURLs(t *testing.T) []string {
	t.Helper()
	urls := clusterURLs(t, 2)
	return []string{urls[0] + "&patience=1m", urls[1] + "&patience=1m"}
}

func TestElectReleasesWhenItsLastYesHasRunOut(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(first *replica, url, sick string){
		"two signals": func(first *replica, _, _ string) {
			first.signal(syscall.SIGTERM)
			first.stderr.next("stepping down")
			_ = first.cmd.Process.Signal(os.Interrupt) // on a busy machine it may have ended
			first.t.Cleanup(func() { first.exits(0) })
		},
		"move": func(first *replica, url, _ string) {
			move := start(first.t, "move", "web", "--cluster", url)
			pollUntil(first.t, "the leader steps down", func() bool { return !first.ask().Leader })
			first.t.Cleanup(func() { move.exits(0) })
		},
		"unhealthy": func(first *replica, _, sick string) {
			must(first.t, os.WriteFile(sick, nil, 0o600))
			pollUntil(first.t, "the leader steps down", func() bool { return !first.ask().Leader })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			urls, sick := steadyURLs(t), filepath.Join(t.TempDir(), "sick")
			first, second := startPair(t, urls, "--health-cmd", "test ! -e '"+sick+"'", "--health-interval", "200ms", "--health-retries", "1")
			stop(first, urls[1], sick)
			second.succeeds(first)
		})
	}
}

func TestElectLeadsOnlyWithAHealthyProgram(t *testing.T) {
	t.Parallel()
	healthy := newMarker(t)
	r := startSidecar(t, alone+"?patience=1m", "--health-cmd", healthy.isSet(), "--health-interval", "1h")
	r.stderr.has("eligibility check failed")
	pollUntil(t, "the sidecar is ready", func() bool {
		response, body := httpGet(t, r.addr, "/readyz")
		return response.StatusCode == http.StatusOK && strings.Contains(body, "ineligible")
	})
	if r.ask().Leader {
		t.Error("the replica leads before its program is healthy")
	}

	healthy.set()
	r.awaitYes()
}

func TestElectWithAHealthyProgramObeysOnlyIf(t *testing.T) {
	t.Parallel()
	r := startSidecar(t, alone, "--health-cmd", "true", "--health-timeout", "1h", "--only-if", "sleep 1000", "--only-if-timeout", "100ms")
	r.stderr.has("eligibility check failed", "timed out after 100ms")
}

func TestElectLeadsUntilItsRetriesAreUsedUp(t *testing.T) {
	t.Parallel()
	sick := newMarker(t)
	r := startSidecar(t, alone+"?patience=1m", "--health-cmd", "! "+sick.isSet(), "--health-interval", "500ms", "--health-retries", "1000")
	r.awaitYes()

	sick.set()
	r.stderr.has("failures=4", "retries=1000") // later than a standby would notice
	if !r.ask().Leader {
		t.Error("the leader has stepped down")
	}
}

func TestElectOutwaitsTheYesOfAKilledSidecar(t *testing.T) {
	suite.Quick(t)
	test := func(t *testing.T, urls ...string) {
		// The one that is killed has got the id after a clean release, whose note must not last.
		first, second := startPair(t, urls)
		first.signal(syscall.SIGTERM)
		second.succeeds(first)
		first.exits(0)

		third := startSidecar(t, urls[0])
		third.stderr.has("another node holds the id")
		second.awaitYes()
		second.signal(os.Kill)
		third.succeeds(second)
	}

	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(t, steadyURLs(t)...)
	})
	onSharedServers(t, func(t *testing.T, s *testServer) { test(t, s.url, s.url) })
}

func TestElectSaysNoAfterAFreeze(t *testing.T) {
	t.Parallel()

	// With the default patience, a busy machine can move the lead at any time.
	urls := clusterURLs(t, 2)
	first, second := startSidecar(t, urls[0]), startSidecar(t, urls[1])
	pollUntil(t, "one replica leads, and the other knows it", func() bool {
		first, second = second, first
		answer := first.ask()
		return answer.Leader && second.ask().Holder == answer.Node
	})
	first.signal(syscall.SIGSTOP)
	second.succeeds(first)

	// These requests are waiting when the sidecar wakes, before it can hear of its successor.
	var conns []net.Conn
	for range 20 {
		conn, err := net.Dial("tcp", first.addr)
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_, err = io.WriteString(conn, "GET /leader HTTP/1.1\r\nHost: localhost\r\n\r\n")
		must(t, err)
		conns = append(conns, conn)
	}
	first.signal(syscall.SIGCONT)

	for _, conn := range conns {
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(t, err)
		var answer elect.Answer
		must(t, json.NewDecoder(response.Body).Decode(&answer))
		_ = response.Body.Close()
		if token, _ := strconv.ParseUint(answer.Token, 10, 64); answer.Leader && token <= second.token {
			t.Fatalf("beside its successor, the sidecar answers %+v", answer)
		}
	}
}

func TestElectYesEndsBeforeTheLease(t *testing.T) {
	t.Parallel()
	const ttl = 1300 * time.Millisecond
	s := startEtcd(t)
	t.Cleanup(func() { must(t, s.Close()) })
	r := startSidecar(t, s.with("ttl="+ttl.String()))
	r.awaitYes()

	must(t, s.Freeze())
	latest := time.Now().Add(ttl - node.KillMargin)
	pollUntil(t, "the answer is no", func() bool { return !r.ask().Leader })
	if late := r.believes.Sub(latest); late > 0 {
		t.Errorf("the last yes holds %v too long", late)
	}

	must(t, s.Thaw())
	r.awaitYes()
}

func TestElectSaysNoBeforeItHasJoined(t *testing.T) {
	t.Parallel()
	r := startSidecar(t, alone+"?expect=2&join="+freeAddrs(t, 1)[0])
	response, body := httpGet(t, r.addr, "/leader")
	want := `{"id":"web","leader":false,"node":"","holder":"","token":"","valid_ms":0}` + "\n"
	if response.StatusCode != http.StatusOK || body != want || response.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("the answer is %s, %v, %s", response.Status, response.Header, body)
	}
	if !strings.HasPrefix(r.addr, "127.0.0.1:") {
		t.Errorf("a port alone is served at %s", r.addr)
	}

	r.signal(syscall.SIGTERM)
	r.exits(0)
}

func TestElectWithThePythonOfTheDocs(t *testing.T) {
	t.Parallel()
	_, err := exec.LookPath("python3")
	suite.Need(t, "python3", err)
	lines := manual.Block(t, "guides/leader-election.md", "import")
	leads := func(r *replica) bool {
		_, port, _ := net.SplitHostPort(r.addr)
		program := strings.Replace(lines, "4040", port, 1) + "print(leads_until() > time.monotonic())"
		out, err := exec.Command("python3", "-c", program).CombinedOutput()
		if err != nil && !strings.Contains(string(out), "timed out") {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out) == "True\n"
	}

	first, second := startPair(t, steadyURLs(t))
	pollUntil(t, "the program leads", func() bool { return leads(first) })
	if leads(second) {
		t.Error("the program of the standby leads")
	}

	for path, want := range map[string]string{"/": "<title>Highlander", "/readyz": "running", "/holder": "running", "/metrics": `highlander_running{id="web"} 1`} {
		if response, body := httpGet(t, first.addr, path); response.StatusCode != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %s, without %q", path, response.Status, want)
		}
	}
	if response, _ := httpGet(t, second.addr, "/holder"); response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("/holder of the standby: %s", response.Status)
	}
}

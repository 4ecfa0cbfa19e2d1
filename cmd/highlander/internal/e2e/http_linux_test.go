package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"highlander/internal/connect/httpserver"
	"highlander/internal/test/suite"
)

// send opens a connection, which stays open until the test ends, and writes a text to it.
func send(t *testing.T, addr, text string) net.Conn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", addr, suite.Timeout)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(suite.Timeout)))
	_, _ = io.WriteString(conn, text) // the server may have closed it already
	return conn
}

// exchange sends a request, or the beginning of one, and returns the response.
func exchange(t *testing.T, addr, request string) (status int, body string) {
	t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(send(t, addr, request)), nil)
	must(t, err)
	defer func() { _ = response.Body.Close() }()
	text, _ := io.ReadAll(response.Body) // a refusal may end with a reset
	return response.StatusCode, string(text)
}

func TestIdleConnectionsStarveNeitherTheNodeNorItsProbes(t *testing.T) {
	t.Parallel()
	holderURL, secondURL := patientPair(t)
	holder := prepareNode(t, holderURL, forever, "--http", "0").under("sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh")
	holder.start()
	_, addr, _ := strings.Cut(holder.stderr.next("url=http://127.0.0.1:"), "url=http://")
	addr = strings.TrimSuffix(addr, "/")
	holder.stdout.next("hello runs on")

	const request = "GET /holder HTTP/1.1\r\nHost: localhost\r\n\r\n"
	for kind, text := range map[string]string{
		"silent":          "",
		"stalled in body": "POST /api/move HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n",
	} {
		for range 1100 {
			send(t, addr, text)
		}
		if status, body := exchange(t, addr, request); status != http.StatusOK {
			t.Errorf("beside %s connections a probe gets %d: %s", kind, status, body)
		}
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", holder.cmd.Process.Pid))
		must(t, err)
		if len(files) > 2*httpserver.MaxConnections {
			t.Errorf("beside %s connections the node has %d open files", kind, len(files))
		}
	}

	second := startNode(t, secondURL, forever)
	second.stderr.next("another node holds the id")
	// Without a cap the probes also get through in the end, when the time-outs free descriptors.
	if holder.stderr.count("too many open files") > 0 {
		t.Error("the node has run out of descriptors")
	}
	if second.stdout.all() != "" || holder.stdout.count("runs on") != 1 {
		t.Error("a second child has started")
	}
}

func TestLargeRequestsAreRefusedInOneLine(t *testing.T) {
	t.Parallel()
	page := start(t, "ui", "--allow-move", "--http", "0", "--cluster", "gossip://"+freeAddrs(t, 1)[0])
	addr, token, _ := strings.Cut(strings.TrimPrefix(page.stdout.next("http://"), "http://"), "/#token=")

	// The bodies are never completed, so the answers cannot have waited for them.
	post := "POST /api/move HTTP/1.1\r\nHost: localhost\r\nHighlander-Token: " + token + "\r\nContent-Type: multipart/form-data; boundary=b\r\n"
	upload := "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\n" + strings.Repeat("x", 20*httpserver.MaxBodySize)
	for name, test := range map[string]struct {
		request string
		want    int
	}{
		"upload":         {post + "Content-Length: 200000000\r\n\r\n", http.StatusRequestEntityTooLarge},
		"chunked upload": {post + "Transfer-Encoding: chunked\r\n\r\nbebc200\r\n" + upload, http.StatusRequestEntityTooLarge},
		"header":         {"GET / HTTP/1.1\r\nCookie: " + strings.Repeat("x", 2*httpserver.MaxHeaderSize), http.StatusRequestHeaderFieldsTooLarge},
	} {
		status, body := exchange(t, addr, test.request)
		if line := strings.TrimSpace(body); status != test.want || line == "" || strings.Contains(line, "\n") {
			t.Errorf("%s: status %d, want %d: %q", name, status, test.want, body)
		}
	}
}

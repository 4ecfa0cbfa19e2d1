package main

import (
	"net"
	"net/http"
	"strings"
	"testing"
)

func TestOrdinaryFormsOfAnHTTPAddress(t *testing.T) {
	for want, forms := range map[string][]string{
		"127.0.0.1:7980": {"7980", " 7980\n", `"7980"`, "127.0.0.1", "'127.0.0.1:7980'", "http://127.0.0.1:7980/", "HTTP://127.0.0.1:7980", "127.0.0.1:7980/"},
		"127.0.0.1:0":    {"0"},
		":8080":          {":8080", "*:8080", "http://:8080"},
		"localhost:7980": {"localhost", "localhost:7980"},
		"[::1]:7980":     {"[::1]", "[::1]:7980", "http://[::1]:7980"},
	} {
		for _, form := range forms {
			if got, err := parseHTTPAddress(form); got != want || err != nil {
				t.Errorf("%q gives %q, %v; want %q", form, got, err, want)
			}
		}
	}
}

func TestBadHTTPAddressIsAUsageError(t *testing.T) {
	for form, cause := range map[string]string{
		"":                            "empty",
		"79800":                       "0 to 65535",
		"-1":                          "0 to 65535",
		"localhost:79 80":             "0 to 65535",
		"::1:7980":                    "brackets",
		"https://localhost:7980":      "plain HTTP",
		"http://localhost":            "no port",
		"localhost:7980/metrics":      "path",
		"http://me:s3cret@localhost/": "user name",
	} {
		var stdout, stderr strings.Builder
		code := execute([]string{"demo", "--http=" + form}, &stdout, &stderr)
		if line := stderr.String(); code != exitUsage || !strings.Contains(line, cause) || strings.Contains(line, "s3cret") {
			t.Errorf("%q: exit code %d, %q", form, code, line)
		}
	}
}

type fakeConn struct {
	net.Conn
	closed bool
}

func (c *fakeConn) Close() error {
	c.closed = true
	return nil
}

func TestConnectionLimiterSparesTheRequestOfAProbe(t *testing.T) {
	const limit = 8
	for name, flood := range map[string][]http.ConnState{
		"silent":  {http.StateNew},
		"idle":    {http.StateNew, http.StateActive, http.StateIdle},
		"stalled": {http.StateNew, http.StateActive},
	} {
		t.Run(name, func(t *testing.T) {
			limiter := &connectionLimiter{limit: limit}
			var conns []*fakeConn
			connect := func(states ...http.ConnState) *fakeConn {
				conn := &fakeConn{}
				conns = append(conns, conn)
				for _, state := range states {
					limiter.track(conn, state)
				}
				return conn
			}
			for range 10 * limit {
				connect(flood...)
			}

			probe := connect(http.StateNew)
			connect(http.StateNew)
			connect(http.StateNew)
			limiter.track(probe, http.StateActive)
			for range 10 * limit {
				connect(http.StateNew)
			}

			open := 0
			for _, conn := range conns {
				if !conn.closed {
					open++
				}
			}
			if probe.closed || open != limit {
				t.Errorf("%d connections are open, want %d; the probe was closed: %v", open, limit, probe.closed)
			}
		})
	}
}

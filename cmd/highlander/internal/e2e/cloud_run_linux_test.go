package e2e

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"highlander/internal/test/manual"
)

// Cloud Run starts an instance of a service only if it listens on $PORT, which is 8080 by default, and
// not just on 127.0.0.1. The address 127.0.0.2 stands in for the instance's own.
func TestGuideToCloudRun(t *testing.T) {
	flag := regexp.MustCompile("Cloud Run service.*`(--http [^`]*8080)`").FindStringSubmatch(manual.Read(t, "reference/platforms.md"))
	if flag == nil {
		t.Fatal("the manual has no --http for the port of a Cloud Run service")
	}
	r := newReaderOnPostgres(t)
	r.install("worker")
	_, port, err := net.SplitHostPort(freeAddrs(t, 1)[0])
	must(t, err)

	r.start("highlander serve --id worker -- ./worker").stdout.next("worker works")
	standby := r.start("highlander serve --id worker " + strings.Replace(flag[1], "8080", port, 1) + " -- ./worker")
	standby.stderr.next("waiting for the lease")
	eventually(t, func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", net.JoinHostPort("127.0.0.2", port))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

// nginxConfig has a place for a server block.
const nginxConfig = `daemon off;
user root; # ignored unless nginx runs as root, whose files its workers then have to read
pid nginx.pid;
error_log stderr notice;
events {}
http {
	access_log off;
	client_body_temp_path tmp;
	proxy_temp_path tmp;
	fastcgi_temp_path tmp;
	uwsgi_temp_path tmp;
	scgi_temp_path tmp;
	send_timeout 10m;
	%s
}`

func findNginx(t *testing.T) string {
	t.Helper()
	nginx, err := exec.LookPath("nginx")
	if err != nil {
		nginx, err = exec.LookPath("/usr/sbin/nginx")
	}
	suite.Need(t, "nginx", err)
	return nginx
}

func TestNginxFinishesADownloadDuringAHandOver(t *testing.T) {
	t.Parallel()
	nginx := findNginx(t)

	// SIGTERM shows that the download is one that a stop can cut off.
	for stopSignal, finishes := range map[string]bool{"QUIT": true, "TERM": false} {
		t.Run(stopSignal, func(t *testing.T) {
			t.Parallel()
			const size = 64 << 20 // more than fits into the buffers of a connection
			addr := freeAddrs(t, 1)[0]
			config := writeFile(t, "nginx.conf", fmt.Sprintf(nginxConfig, "server { listen "+addr+"; root .; }"), 0o644)
			dir := filepath.Dir(config)
			must(t, os.WriteFile(dir+"/large", nil, 0o644))
			must(t, os.Truncate(dir+"/large", size))

			startNginx := func(url string) *process {
				return start(t, "run", "--id", "web", "--cluster", url, "--stop-signal", stopSignal, "--shutdown", "5m",
					"--", nginx, "-p", dir, "-c", config)
			}
			first, second := patientPair(t)
			holder := startNginx(first)
			holder.stderr.next("start worker process ")
			standby := startNginx(second)
			standby.stderr.next("another node holds the id")

			client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			download, err := client.Get("http://" + addr + "/large")
			must(t, err)
			defer func() { _ = download.Body.Close() }()

			holder.signal(syscall.SIGTERM)
			if finishes {
				holder.stderr.next("gracefully shutting down")
				if standby.stderr.count("lease acquired") > 0 {
					t.Error("the standby took over before the download was finished")
				}
			} else {
				holder.exits(143)
			}
			if n, err := io.Copy(io.Discard, download.Body); (n == size) != finishes {
				t.Errorf("the download got %d of %d bytes, and error %v", n, size, err)
			}
			holder.exits(143)

			standby.stderr.next("start worker process ")
			response, err := client.Head("http://" + addr + "/large")
			must(t, err)
			must(t, response.Body.Close())
			if response.StatusCode != http.StatusOK {
				t.Errorf("the next nginx answers %s", response.Status)
			}
		})
	}
}

//go:build ci || soak

package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
)

const pageGuide = "operate/page.md"

// startProxy runs the nginx of the manual at addr, in front of a page.
func startProxy(t *testing.T, addr, pageURL, password string) {
	t.Helper()
	servers.Need(t, "openssl")
	nginx, dir := findNginx(t), t.TempDir()
	local := strings.NewReplacer("/etc/nginx", dir, "443", addr, "http://127.0.0.1:7980/", pageURL, "your-token", fixedToken)
	_, _, err := servers.WriteSelfSigned(dir, "127.0.0.1")
	must(t, err)

	addUser := exec.Command("sh", "-c", local.Replace(manual.Block(t, pageGuide, "echo ")))
	addUser.Stdin = strings.NewReader(strings.Repeat(password+"\n", 2))
	addUser.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // openssl would prefer the terminal
	must(t, addUser.Run())

	config := writeFile(t, "nginx.conf", fmt.Sprintf(nginxConfig, local.Replace(manual.Block(t, pageGuide, "server {"))), 0o644)
	proxy := start(t, "run", "--id", "proxy", "--cluster", deployEmbedded(t).url("proxy"), "--", nginx, "-p", filepath.Dir(config), "-c", config)
	proxy.stderr.next("start worker process ")
}

func TestPageBehindNginxWithAPassword(t *testing.T) {
	t.Parallel()
	addrs := freeAddrs(t, 2)
	proxyAddr, nodeAddr := addrs[0], addrs[1]
	ip, _, _ := strings.Cut(proxyAddr, ":")
	byName := strings.NewReplacer(ip, "ops.example.com").Replace
	page := browser(t, chromedp.Flag("host-resolver-rules", "MAP ops.example.com "+ip), chromedp.Flag("no-proxy-server", true), chromedp.IgnoreCertErrors)

	d := deployOnRedis(t, "")
	d.startCron("web-1", "--id", "backup", "--schedule", "0 0 29 2 *", "--http", nodeAddr, "--allow-host", "ops.example.com", "--", "true")
	args := strings.Fields(manual.Block(t, pageGuide, "highlander ui"))[1:]
	server := startWithToken(t, fixedToken, append(args, "--http", "0", "--cluster", d.url("page"))...)
	startProxy(t, proxyAddr, server.stdout.next("http://"), "secret")

	must(t, chromedp.Do(page, chromedp.Navigate("https://oncall:secret@"+byName(proxyAddr)+"/highlander/")))
	click(t, page, "details of backup")
	click(t, page, "pause backup")
	expectText(t, page, "#verdict.warn", "backup: paused")
	press := server.stderr.next("id=backup action=pause peer=127.0.0.1:")
	if !strings.HasSuffix(press, "claimed_user=oncall claimed_address=127.0.0.1") {
		t.Errorf("the press is logged as %s", press)
	}

	anonymous := `() => fetch(location.origin + "/highlander/api/job", { method: "POST", credentials: "omit" }).then((answer) => answer.status)`
	if status := ask(t, page, poll[int](anonymous)); status != http.StatusUnauthorized {
		t.Errorf("a press without the password gets %d", status)
	}

	// The port of a node answers under the name too.
	must(t, chromedp.Do(page, chromedp.Navigate("http://"+byName(nodeAddr))))
	expectText(t, page, "#token:not([hidden])", "give this node a HIGHLANDER_PAGE_TOKEN")
	expectText(t, page, "#verdict.warn", "backup: paused")
}

package burst

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

const (
	starvedWarning = "commands were interrupted, because this node was starved of CPU time"
	starvedError   = "starved of CPU: raise the CPU limit (0.25) or "

	// A single busy process keeps the cgroup throttled. It takes a crowd to starve the node.
	busy  = "echo computing $((6*7)); while :; do :; done"
	crowd = "for i in $(seq 400); do (sleep 3; while :; do :; done) & done; wait"

	shortTTL = "?ttl=4s"
)

// awaitStored waits until status shows a text.
func awaitStored(t *testing.T, url, text string) {
	t.Helper()
	await(t, "status to show "+text, func() bool {
		output, _ := exec.Command(*binary, "status", "--json", "--cluster", url).Output() // a problem sets the exit code
		return strings.Contains(string(output), text)
	})
}

// once returns a script that does nothing but sleep when it is run again.
func once(t *testing.T, script string) string {
	return "rm " + writeFile(t, "") + " || exec sleep 1000; " + script
}

func TestStarvedJobNamesTheLimit(t *testing.T) {
	url := servers.StartKind(t, "redis") + shortTTL
	n := startNode(t, "cron", "--id", "work", "--schedule", "@every 2s", "--shutdown", "500ms", "--cluster", url, "--", "sh", "-c", once(t, crowd))
	n.awaitLog(starvedWarning)
	awaitStored(t, url, starvedError+"ttl, or use --max-runs")
}

func TestStarvedCommandNamesTheLimit(t *testing.T) {
	suite.NeedSoak(t)
	url := "gossip://" + servers.FreeAddr()
	n := startNode(t, "serve", "--id", "work", "--cluster", url, "--", "sh", "-c", once(t, crowd))
	n.awaitLog(starvedWarning)
	awaitStored(t, url, starvedError+"patience")
}

func TestFreezeAndOutageAreNotCalledStarvation(t *testing.T) {
	suite.NeedSoak(t)
	servers.Need(t, "redis-server")
	for name, fault := range map[string]func(*node, *servers.Redis) error{
		"outage": func(_ *node, server *servers.Redis) error { return server.Crash() },
		"freeze": func(n *node, _ *servers.Redis) error {
			must(n.t, n.Signal(syscall.SIGSTOP))
			time.Sleep(5 * time.Second) // longer than the TTL
			return n.Signal(syscall.SIGCONT)
		},
	} {
		t.Run(name, func(t *testing.T) {
			server, err := servers.StartRedis()
			must(t, err)
			t.Cleanup(func() { must(t, server.Close()) })
			n := startNode(t, "serve", "--id", "work", "--shutdown", "500ms", "--cluster", server.URL()+shortTTL, "--", "sh", "-c", busy)
			n.awaitLog("computing 42")

			must(t, fault(n, server))
			n.awaitLog("child stopped")
			if strings.Contains(n.log(), "starved") {
				t.Error("the node says that it was starved")
			}
		})
	}
}

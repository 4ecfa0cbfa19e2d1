//go:build unix

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/cli/statusview"
)

// testServer is a real server with nothing in it.
type testServer struct {
	serverProcess
	url   string                          // of a cluster on it
	other func(t *testing.T) (url string) // of another one
	hears bool                            // that a node was killed, at once
}

type serverProcess interface {
	Start() error
	Crash() error
	Freeze() error
	Thaw() error
	Close() error
}

// onEachServer runs a test on a server of its own of each kind.
func onEachServer(t *testing.T, test func(t *testing.T, s *testServer)) {
	t.Parallel()
	for name, start := range serverKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			t.Cleanup(func() { must(t, s.Close()) })
			test(t, s)
		})
	}
}

// shared are servers that several tests use at once, by kind, for as long as this
// process lives. To start one takes long, or much.
var shared struct {
	sync.Mutex
	servers map[string]*testServer
}

// onSharedServers runs a test on a cluster of its own of each kind, which leaves
// the server alone.
func onSharedServers(t *testing.T, test func(t *testing.T, s *testServer)) {
	t.Parallel()
	for name, start := range serverKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := *sharedServer(t, name, start)
			s.url = s.other(t)
			test(t, &s)
		})
	}
}

func sharedServer(t *testing.T, name string, start func(t *testing.T) *testServer) *testServer {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.servers[name] == nil {
		if shared.servers == nil {
			shared.servers = map[string]*testServer{}
		}
		shared.servers[name] = start(t)
	}
	return shared.servers[name]
}

func init() {
	atEnd = append(atEnd, func() {
		for _, s := range shared.servers {
			s.Close()
		}
	})
}

// with returns the URL with more parameters.
func (s *testServer) with(params string) string {
	if strings.Contains(s.url, "?") {
		return s.url + "&" + params
	}
	return s.url + "?" + params
}

// The TTLs are short, as these tests wait for the end of leases. Where a lease must
// not run out of itself it is longer than a busy machine and its disk let a server
// wait.
const (
	serverTTL = 3 * time.Second
	steadyTTL = 6 * time.Second

	// longTTL is for a node whose expiry no test waits for. With a longer one it would renew less
	// often than once a second, and status would take longer.
	longTTL = 16 * time.Second
)

// startWaiting starts a node that runs lockedForever when it is its turn, and waits
// until it knows the holder.
func startWaiting(t *testing.T, url, lock string, env ...string) *process {
	t.Helper()
	p := startLocked(t, url, lock, env...)
	p.stderr.next("another node holds the id")
	return p
}

func TestCommandRunsOnOneNodeOfAServer(t *testing.T) {
	onSharedServers(t, func(t *testing.T, s *testServer) {
		lock := filepath.Join(t.TempDir(), "lock")
		url := s.with("ttl=" + longTTL.String())
		first := startLocked(t, url, lock)
		first.stdout.next("runs on")
		second := startWaiting(t, url, lock)

		first.signal(os.Kill)
		second.stdout.next("runs on")
		first.exits(-1)
		third := startWaiting(t, s.with("ttl="+steadyTTL.String()), lock)

		second.signal(syscall.SIGTERM)
		third.stdout.next("runs on")
		second.exits(128 + 9) // the command ignores SIGTERM
		fourth := startWaiting(t, url, lock, guardMayStall)

		third.signal(syscall.SIGSTOP)
		fourth.stdout.next("runs on")
		fourth.stderr.next("a node is given up")
		third.signal(syscall.SIGCONT)
		third.stderr.nextEach("lease lost", "another node holds the id")

		last := uint64(0)
		for _, p := range []*process{first, second, third, fourth} {
			token := tokenIn(t, p)
			if token <= last {
				t.Errorf("token %d follows %d", token, last)
			}
			last = token
			if n := p.stdout.count("runs on"); n != 1 {
				t.Errorf("the command ran %d times on one node: %s", n, p.stdout.all())
			}
		}
		mustNotOverlap(t, first, second, third, fourth)
		third.signal(syscall.SIGTERM)
		third.exits(143)
	})
}

// While the server hangs, nobody renews: the command is gone before the lease
// ends, and runs again when the server goes on.
func TestCommandEndsWithALeaseThatTheServerDoesNotRenew(t *testing.T) {
	onEachServer(t, func(t *testing.T, s *testServer) {
		lock := filepath.Join(t.TempDir(), "lock")
		url := s.with("ttl=" + serverTTL.String())
		node := startLocked(t, url, lock)
		node.stdout.next("runs on")
		watch := start(t, "status", "--watch", "--cluster", s.url)
		watch.stdout.next("hello")
		must(t, s.Freeze())
		late := start(t, "status", "--cluster", s.url)
		node.stderr.has("lease lost")
		node.stderr.has("command ended", "signal=killed")
		late.exits(1)
		if got := late.stderr.all(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "no answer within") {
			t.Errorf("it says %q", got)
		}
		// The store's own time-out may come before that of status.
		if got := watch.stderr.next("trying again"); !strings.Contains(got, "answer") && !strings.Contains(got, "timed out") {
			t.Errorf("status --watch says %q", got)
		}
		shown := watch.stdout.count("hello")
		must(t, s.Thaw())
		pollUntil(t, "status --watch to go on", func() bool { return watch.stdout.count("hello") > shown })
		node.stdout.next("runs on")

		// One that starts while there is no server says so, and waits.
		must(t, s.Crash())
		waiting := startLocked(t, url, lock)
		waiting.stderr.next("level=WARN")
		gone := startLocked(t, url, lock)
		gone.stderr.next("level=WARN")
		gone.signal(syscall.SIGTERM)
		gone.exits(143)
		node.signal(os.Kill) // else either may be first when the server is back
		node.exits(-1)
		must(t, s.Start())
		waiting.stdout.next("runs on")
		mustNotOverlap(t, node, waiting)
	})
}

func TestStatusAsksTheServer(t *testing.T) {
	onSharedServers(t, func(t *testing.T, s *testServer) {
		empty := start(t, "status", "--json", "--cluster", s.url)
		empty.exits(0)
		if v := viewIn(t, empty); len(v.Holders)+len(v.Members) != 0 || v.Server == "" {
			t.Errorf("of an empty server status shows %+v", v)
		}
		watch := start(t, "status", "--watch", "--cluster", s.url)
		watch.stdout.next("ID (0)")

		node := startNode(t, s.with("name=work-1"), forever)
		line := strings.Fields(node.stdout.next("hello runs on"))
		watch.stdout.next("hello", "work-1")
		status := start(t, "status", "--json", "--cluster", s.url)
		status.exits(0)
		v := viewIn(t, status)
		if len(v.Holders) != 1 || v.Holders[0].ID != "hello" || v.Holders[0].Node != line[3] || !strings.HasPrefix(line[3], "work-1#") {
			t.Errorf("the holders are %+v, not %s of hello", v.Holders, line[3])
		}
		if len(v.Members) != 1 || v.Members[0].Node != line[3] || v.Members[0].Since.IsZero() {
			t.Errorf("the members are %+v, not %s", v.Members, line[3])
		}

		watch.signal(os.Interrupt)
		watch.exits(0)
	})
}

func viewIn(t *testing.T, status *process) (v statusview.View) {
	t.Helper()
	must(t, json.Unmarshal([]byte(status.stdout.all()), &v))
	return v
}

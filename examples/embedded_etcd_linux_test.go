package examples

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/test/suite"
)

func TestEmbeddedEtcdNeverRunsTwo(t *testing.T) {
	runtime.LockOSThread() // for good, as it moves between network namespaces
	binary := filepath.Join(t.TempDir(), "embedded-etcd")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", binary, "./embedded-etcd").CombinedOutput(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	net := newNetwork(t, 3)
	data := t.TempDir()
	ticks := make(ticks, 1000)
	replicas := make([]*process, 3)
	run := func(i int) {
		name := string(rune('a' + i))
		net.on(t, i, func() {
			replicas[i] = start(t, ticks.from(i), "", binary, "-name", name, "-data", filepath.Join(data, name),
				"-members", "a=10.0.0.1,b=10.0.0.2,c=10.0.0.3")
		})
	}
	for i := range replicas {
		run(i)
	}
	holder := ticks.fromOne(t)

	t.Log("kill -9")
	replicas[holder].end(t, syscall.SIGKILL)
	killed, holder := holder, ticks.fromOther(t, holder)
	run(killed)

	t.Log("cut off")
	net.plug(t, holder, "down")
	cut, holder := holder, ticks.fromOther(t, holder)
	net.plug(t, cut, "up")
	if again := ticks.fromOne(t); again != holder {
		t.Fatalf("replica %d ticks, and replica %d has not ended", again, holder)
	}

	t.Log("SIGTERM")
	if code := replicas[holder].end(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d after a SIGTERM, want 0", code)
	}
	ticks.fromOther(t, holder)

	t.Log("restart of all")
	for _, replica := range replicas {
		replica.end(t, syscall.SIGKILL)
	}
	ticks.drain()
	for i := range replicas {
		run(i)
	}
	ticks.fromOne(t)
}

// fromOther waits until another replica ticks, and fails if the old one still does then.
func (c ticks) fromOther(t *testing.T, old int) int {
	t.Helper()
	for timeout := time.After(patience); ; {
		select {
		case replica := <-c:
			if replica == old {
				continue
			}
			if next := c.fromOne(t); next != replica {
				t.Fatalf("replicas %d and %d tick", replica, next)
			}
			return replica
		case <-timeout:
			t.Fatalf("no replica but %d ticks after %v", old, patience)
		}
	}
}

// network is hosts 10.0.0.1, 10.0.0.2 and so on, each a network namespace, on a bridge in
// a namespace of its own.
type network struct {
	bridge *os.File
	hosts  []*os.File
}

// newNetwork leaves this thread in the namespace of the bridge.
func newNetwork(t *testing.T, hosts int) *network {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil {
		suite.Need(t, "lab", fmt.Errorf("on Debian: apt-get install iproute2: %w", err))
	}
	n := &network{}
	for range hosts {
		isolate(t)
		n.hosts = append(n.hosts, namespace(t))
	}
	isolate(t)
	n.bridge = namespace(t)
	ip(t, "link add bridge type bridge")
	ip(t, "link set bridge up")
	for i, host := range n.hosts {
		ip(t, fmt.Sprintf("link add host%d type veth peer name eth0 netns /proc/%d/fd/%d", i, os.Getpid(), host.Fd()))
		ip(t, fmt.Sprintf("link set host%d master bridge up", i))
		n.on(t, i, func() {
			ip(t, fmt.Sprintf("addr add 10.0.0.%d/24 dev eth0", i+1))
			ip(t, "link set eth0 up")
		})
	}
	return n
}

// on calls a function on a host: processes that it starts run there.
func (n *network) on(t *testing.T, host int, call func()) {
	t.Helper()
	enter(t, n.hosts[host])
	defer enter(t, n.bridge)
	call()
}

// plug sets the cable of a host "up" or "down".
func (n *network) plug(t *testing.T, host int, state string) {
	t.Helper()
	ip(t, fmt.Sprintf("link set host%d %s", host, state))
}

// namespace returns the network namespace of this thread.
func namespace(t *testing.T) *os.File {
	t.Helper()
	ns, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ns.Close() })
	return ns
}

func enter(t *testing.T, ns *os.File) {
	t.Helper()
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
}

func ip(t *testing.T, args string) {
	t.Helper()
	if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
		t.Fatalf("ip %s: %v\n%s", args, err, out)
	}
}

package gossip

import (
	"context"
	"io"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// The node accepts connections and does not answer, as when it is frozen.
func TestSearchGoesOnWhileALostNodeHangs(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	c, err := Join(t.Context(), Config{Bind: "127.0.0.1:0", Logger: suite.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.search.lookFor(coordinator.Peer{Name: "lost#1", Addr: silent.Addr().String()}, false)
	var visits []net.Conn
	for range 2 {
		visit, err := silent.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer visit.Close()
		visits = append(visits, visit)
	}
	_ = visits[0].SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := io.ReadAll(visits[0]); err == nil {
		t.Error("the search has waited until the first visit ended")
	}
	c.search.mu.Lock()
	defer c.search.mu.Unlock()
	if len(c.search.lost) != 1 {
		t.Error("the search has forgotten the node")
	}
}

// After a quick reboot, the new process is a member before the old process times out.
func TestAbsenceEndsWhenAnotherMemberAnswersAtItsAddress(t *testing.T) {
	t.Parallel()
	port, err := Config{Bind: "127.0.0.1:0"}.Listen()
	if err != nil {
		t.Fatal(err)
	}
	var dialsFail atomic.Bool
	dial := port.Dial
	port.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if dialsFail.Load() {
			return nil, os.ErrDeadlineExceeded
		}
		return dial(ctx, network, addr)
	}
	join := func(cfg Config) *Cluster {
		cfg.Bind, cfg.Logger = "127.0.0.1:0", suite.Logger()
		c, err := Join(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	c := join(Config{Port: port}.StartingAlone())
	rebooted := join(Config{Join: []string{c.Addr()}}.Meeting())

	old := coordinator.Peer{Name: "old#1", Born: time.Now().UnixNano(), Addr: rebooted.Addr()}
	isMissing := func() bool {
		silent := make(chan []coordinator.SilentPeer, 1)
		c.agent.do(func() { silent <- c.agent.node.SilentPeers() })
		return slices.ContainsFunc(<-silent, func(p coordinator.SilentPeer) bool { return p.Name == old.Name })
	}
	dialsFail.Store(true)
	// A host is missing too. Otherwise the old process would count as replaced, and not be listed.
	absent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	suite.Must(t, err)
	suite.Must(t, absent.Close())
	c.agent.heard(greeting{From: coordinator.Peer{Name: "absent#1", Born: old.Born, Addr: absent.Addr().String()}})
	c.agent.heard(greeting{From: old})
	for deadline := time.Now().Add(suite.Timeout); !isMissing(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the old process has not timed out")
		}
	}

	c.Search()
	if !isMissing() {
		t.Fatal("the absence has ended without an answer from the address")
	}
	dialsFail.Store(false)
	for deadline := time.Now().Add(10 * time.Second); isMissing(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the old process is still missing")
		}
		c.Search()
	}
}

func TestLostNodeOnAnotherLoopbackAddressIsNotTakenForThisNode(t *testing.T) {
	t.Parallel()
	port, err := Config{Bind: "127.0.0.1:0"}.Listen()
	suite.Must(t, err)
	port.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, os.ErrDeadlineExceeded }
	c, err := Join(t.Context(), Config{Bind: "127.0.0.1:0", Port: port, Logger: suite.Logger()}.StartingAlone())
	suite.Must(t, err)
	defer func() { suite.Must(t, c.Close()) }()

	addr := net.TCPAddr{IP: net.IPv4(127, 0, 1, 2), Port: port.Addr().Port}
	if c.search.visitLost(lostNode{Name: "lost#1", Addr: addr.String()}) {
		t.Error("the search has ended, although nobody answers")
	}
}

func TestAddressToJoinHasThePortOfThisNode(t *testing.T) {
	for bind, want := range map[string]string{"127.0.0.1:7000": "host:7000", "127.0.0.1:0": "host:7946", "": "host:7946"} {
		cfg, err := Config{Bind: bind, Join: []string{"host", "host:7001"}}.withDefaults()
		if err != nil || cfg.Join[0] != want || cfg.Join[1] != "host:7001" {
			t.Errorf("bound to %q, it looks at %q, %v; want %s", bind, cfg.Join, err, want)
		}
	}
}

func TestJoinTakesEveryFormOfAHost(t *testing.T) {
	for host, want := range map[string]string{
		"db":                 "db",
		"DB-1.Example.COM":   "DB-1.Example.COM",
		"db.example.com.":    "db.example.com.",
		"tasks.app_db":       "tasks.app_db",
		"192.0.2.1":          "192.0.2.1",
		"[2001:db8::1]":      "[2001:db8::1]",
		"[2001:DB8:0::1]":    "[2001:DB8:0::1]",
		"[::ffff:192.0.2.1]": "[::ffff:192.0.2.1]",
		"[fe80::1%25eth0.5]": "[fe80::1%eth0.5]",
		"%5B2001:db8::1%5D":  "[2001:db8::1]",
	} {
		cfg, err := ParseURL("gossip://127.0.0.1:7000?join=" + host + "," + host + ":7001")
		if err == nil {
			cfg, err = cfg.withDefaults()
		}
		if want := []string{want + ":7000", want + ":7001"}; err != nil || !slices.Equal(cfg.Join, want) {
			t.Errorf("join=%s: it looks at %q, %v; want %q", host, cfg.Join, err, want)
		}
	}

	for bare, want := range map[string]string{"2001:db8::1": "[2001:db8::1]:7000", "fe80::1%eth0": "[fe80::1%eth0]:7000"} {
		if got, err := withPort(bare, 7000); got != want {
			t.Errorf("join=%s: it looks at %q, %v; want %s", bare, got, err, want)
		}
	}
}

func TestWhenARoundHasShownAllNodes(t *testing.T) {
	for name, test := range map[string]struct {
		seeds []resultKind
		want  bool
	}{
		"no seeds":                         {nil, true},
		"a member":                         {[]resultKind{found}, true},
		"nobody at any address":            {[]resultKind{nobody, nobody}, true},
		"no such host, or no network":      {[]resultKind{unreachableHost}, false},
		"no such host, but another one":    {[]resultKind{unreachableHost, nobody}, true},
		"another label, or no name server": {[]resultKind{nobody, refused}, false},
	} {
		var seeds []result
		for _, kind := range test.seeds {
			seeds = append(seeds, result{kind: kind})
		}
		if got := showsAll(seeds); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestWhenANodeMayStart(t *testing.T) {
	expectsThree, local, unknownPort := Config{Expect: 3}, Config{local: true, aloneAfter: -1}, Config{aloneAfter: -1}
	for name, test := range map[string]struct {
		cfg   Config
		found findings
		want  bool
	}{
		"only nodes that are starting":  {Config{}, findings{mostHosts: 3}, false},
		"a running peer":                {Config{}, findings{hasRunningPeer: true}, true},
		"the end of the search":         {Config{}, findings{isSearchOver: true}, true},
		"all expected hosts":            {expectsThree, findings{mostHosts: 3}, true},
		"too few hosts":                 {expectsThree, findings{mostHosts: 2, hasRunningPeer: true, isSearchOver: true}, false},
		"a locked folder":               {expectsThree, findings{mostHosts: 3, awaitsFolderOwner: true}, false},
		"a locked folder, local":        {local, findings{isSearchOver: true, awaitsFolderOwner: true}, false},
		"a locked folder, unknown port": {unknownPort, findings{isSearchOver: true, awaitsFolderOwner: true}, true},
	} {
		if got := test.cfg.mayStart(test.found); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

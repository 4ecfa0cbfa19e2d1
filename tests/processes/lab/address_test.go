//go:build linux

package lab

import (
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
)

const serviceAddr = "10.77.0.100"

func TestAddressOfTheGuideFollowsTheWork(t *testing.T) {
	t.Parallel()
	servers.Need(t, "ip")
	servers.Need(t, "arping")
	d := newEmbeddedLab(t, Config{Nodes: 4}, joinHosts(3)+"&expect=2")
	hosts, client := d.Nodes[:3], d.Nodes[3]

	script := manual.Block(t, "guides/leader-election.md", "#!/bin/sh")
	must(t, os.WriteFile(d.path("hold-address"), []byte(script), 0o600))
	command := strings.NewReplacer("/usr/local/bin/hold-address", "sh "+d.path("hold-address"), "eth0", nodeDevice, "192.168.1.100", serviceAddr).
		Replace(manual.Block(t, "guides/leader-election.md", "highlander serve --id address"))
	for _, n := range hosts {
		n.Args = slices.Insert(strings.Fields(command)[1:], 1, "--cluster", n.Cluster)
		n.answerWithName(t)
	}
	d.start(hosts...)

	// The client has cached the hardware address of the previous holder each time.
	awaitHolder := func(candidates []*Node) (holder *Node) {
		d.until("the next holder to answer", func() bool {
			answer := client.askServiceAddr()
			i := slices.IndexFunc(candidates, func(n *Node) bool { return n.Name == answer })
			if i >= 0 {
				holder = candidates[i]
			}
			return i >= 0
		})
		return holder
	}
	stopped := awaitHolder(hosts)
	d.awaitMembersOf(stopped, len(hosts))
	d.leave()

	d.stop(stopped)
	if stopped.hasServiceAddr() {
		t.Error("the address has outlasted a stop")
	}
	killed := awaitHolder(without(hosts, stopped))
	must(t, killed.Kill(Highlander))
	awaitHolder(without(hosts, stopped, killed))
	d.until("the address of the killed holder to expire", func() bool { return !killed.hasServiceAddr() })
}

func (d *embeddedLab) awaitMembersOf(n *Node, count int) {
	d.awaitStatus(n, "all members", func(status clusterStatus) bool { return len(status.Members) == count })
}

// answerWithName starts a server on all addresses of the node's host.
func (n *Node) answerWithName(t *testing.T) {
	var listener net.Listener
	var err error
	n.ns.do(func() { listener, err = net.Listen("tcp4", ":80") })
	must(t, err)

	done := make(chan struct{})
	go func() {
		defer close(done)
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = io.WriteString(conn, n.Name) // the client asks again
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
}

// askServiceAddr returns the name of the host that answers at serviceAddr, or "".
func (n *Node) askServiceAddr() (name string) {
	const within = 200 * time.Millisecond
	n.ns.do(func() {
		if conn, err := net.DialTimeout("tcp4", serviceAddr+":80", within); err == nil {
			_ = conn.SetDeadline(time.Now().Add(within))
			answer, _ := io.ReadAll(conn)
			name = string(answer)
			_ = conn.Close()
		}
	})
	return name
}

func (n *Node) hasServiceAddr() (has bool) {
	n.ns.do(func() {
		addrs, _ := net.InterfaceAddrs() // without them, no holder is found either
		has = slices.ContainsFunc(addrs, func(a net.Addr) bool { return a.String() == serviceAddr+"/32" })
	})
	return has
}

//go:build linux

package lab

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"sync"
	"testing"
	"time"
)

// The holder advertises the port of a forwarder, as under rootless Docker. When the forwarder ends, the streams to
// the holder close and its address refuses, just as if the holder had died.
func TestEndOfAForwarderStartsNoSecondChild(t *testing.T) {
	c := newQuickTrio(t, 2*time.Second, "")
	stopForwarder := c.startForwarder(c.Nodes[0])
	holder, _ := c.runOn(0)

	thaw, err := holder.Freeze(Highlander) // for a moment, or its next greeting would show that it lives
	must(t, err)
	stopForwarder()
	c.lookOn(500 * time.Millisecond)
	must(t, thaw())
	c.awaitChildBeside(holder)
	c.end()
}

// Any wait for the holder would outlast the test.
func TestCleanStopBehindAForwarderCostsNoWait(t *testing.T) {
	c := newTrio(t, time.Hour, "")
	c.behavior = Child{}
	c.startForwarder(c.Nodes[0])
	holder, _ := c.runOn(0)
	c.stop(holder)
	c.awaitChildBeside(holder)

	// The next coordinator must know that the first has ended, or it would wait before this grant.
	next := c.Node(c.settle(c.Nodes[1:]...))
	next.operate(c.t, "move", next.id())
	c.awaitChildBeside(next)
	c.end()
}

// startForwarder makes a node listen on another port, and passes TCP and UDP on from the port that it advertises.
// stop closes the forwarder's sockets as the end of a process does.
func (c trio) startForwarder(n *Node) (stop func()) {
	advertised, target := fmt.Sprint(n.Addr, ":", firstPort), fmt.Sprint(n.Addr, ":", firstPort+100)
	n.Cluster = replaceHost(c.t, n.Cluster, target) + "&advertise=" + advertised

	var streams net.Listener
	var packets net.PacketConn
	var streamsErr, packetsErr error
	n.ns.do(func() {
		streams, streamsErr = net.Listen("tcp4", advertised)
		packets, packetsErr = net.ListenPacket("udp4", advertised)
	})
	must(c.t, streamsErr)
	must(c.t, packetsErr)

	var running sync.WaitGroup
	running.Go(func() { forwardPackets(packets, target) })
	running.Go(func() { n.forwardStreams(streams, target) })
	stop = sync.OnceFunc(func() {
		_ = packets.Close()
		_ = streams.Close()
		running.Wait()
	})
	c.t.Cleanup(stop)
	return stop
}

func replaceHost(t *testing.T, cluster, host string) string {
	u, err := url.Parse(cluster)
	must(t, err)
	u.Host = host
	return u.String()
}

func forwardPackets(packets net.PacketConn, target string) {
	to := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(target))
	buffer := make([]byte, 1<<16)
	for size, _, err := packets.ReadFrom(buffer); err == nil; size, _, err = packets.ReadFrom(buffer) {
		_, _ = packets.WriteTo(buffer[:size], to) // any packet may be lost
	}
}

// forwardStreams returns when the listener is closed, and then closes all connections.
func (n *Node) forwardStreams(listener net.Listener, target string) {
	var copying sync.WaitGroup
	defer copying.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	pass := func(to, from net.Conn) {
		defer context.AfterFunc(ctx, func() { _ = from.Close() })()
		_, _ = io.Copy(to, from) // either end may close
		_ = to.Close()
	}

	for outer, err := listener.Accept(); err == nil; outer, err = listener.Accept() {
		var inner net.Conn
		if n.ns.do(func() { inner, err = net.Dial("tcp4", target) }); err != nil {
			_ = outer.Close()
			continue
		}
		copying.Go(func() { pass(inner, outer) })
		copying.Go(func() { pass(outer, inner) })
	}
}

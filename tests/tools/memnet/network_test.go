package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var serverAddr = netip.MustParseAddrPort("127.0.1.2:7946")

// pair is two processes with a stream between them.
type pair struct {
	*Network
	client, server *Port
	near, far      net.Conn
}

func withPair(t *testing.T, test func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := pair{Network: New(time.Millisecond)}
		p.client, p.server = p.Listen(netip.MustParseAddrPort("127.0.1.1:7946")), p.Listen(serverAddr)
		p.near, _ = p.client.Dial(t.Context(), "tcp", serverAddr.String())
		p.far, _ = p.server.Accept()
		test(t, p)
	})
}

// expectErrors checks the errors of the open stream, of a new one, and of a packet.
func (p pair) expectErrors(t *testing.T, want ...error) {
	t.Helper()
	_, readErr := p.near.Read(make([]byte, 1))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, dialErr := p.client.Dial(ctx, "tcp", serverAddr.String())

	probe, _ := p.client.Dial(t.Context(), "udp", serverAddr.String())
	_ = probe.SetDeadline(time.Now().Add(time.Minute))
	_, _ = probe.Write(nil)
	_, probeErr := probe.Read(make([]byte, 1))

	for i, err := range []error{readErr, dialErr, probeErr} {
		if !errors.Is(err, want[i]) {
			t.Errorf("error %d is %v, want %v", i, err, want[i])
		}
	}
}

func TestEndedProcessRefuses(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		_ = p.server.Close()
		p.expectErrors(t, io.EOF, syscall.ECONNREFUSED, syscall.ECONNREFUSED)
	})
}

func TestHostWithoutPowerIsSilent(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.SetIsolated(serverAddr.Addr(), true)
		_ = p.server.Close()
		p.expectErrors(t, syscall.ETIMEDOUT, context.DeadlineExceeded, os.ErrDeadlineExceeded)
	})
}

func TestStreamOutlastsAShortSplit(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		start := time.Now()
		p.SetIsolated(serverAddr.Addr(), true)
		time.AfterFunc(time.Second, func() { p.SetIsolated(serverAddr.Addr(), false) })
		_, _ = io.WriteString(p.near, "hello")
		_ = p.near.Close()

		data, err := io.ReadAll(p.far)
		if took := time.Since(start); string(data) != "hello" || err != nil || took < time.Second {
			t.Errorf("read %q, %v after %v; want all of it, after the split", data, err, took)
		}
	})
}

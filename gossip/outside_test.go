package gossip_test

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/gossip"
	"highlander/internal/test/suite"
)

// forwardInTurn returns an address that forwards its first connection to addrs[0], its second to addrs[1],
// and so on. It does not answer any further connection, like a node behind a bad link.
func forwardInTurn(t *testing.T, addrs ...string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	suite.Must(t, err)
	var forwarding sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		forwarding.Wait()
	})

	forwarding.Go(func() {
		for _, addr := range addrs {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", addr)
			if err != nil {
				t.Error(err)
				_ = in.Close()
				return
			}
			for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
				forwarding.Go(func() {
					defer func() { _ = pair[0].Close() }()
					_, _ = io.Copy(pair[0], pair[1]) // until either end is closed
				})
			}
		}
	})
	return listener.Addr().String()
}

func TestReportComesFromTheCoordinatorIfTheAskedNodeFallsSilent(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	nodes := newWorld(t).cluster(2)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	report, err := gossip.Inspect(ctx, gossip.Config{Join: []string{forwardInTurn(t, nodes[1].Addr())}})
	if err != nil || len(report.Members) != 2 {
		t.Errorf("the report is %+v, %v", report, err)
	}
}

func TestErrorNamesTheHostForWhichTheCoordinatorWaits(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	w := newWorld(t)
	first := w.join("first")
	second := w.join("second", first)
	follower := w.join("follower", first)
	sick := w.join("sick", first)
	w.see(4, second, follower)
	w.cut([]*gossip.Cluster{sick}, []*gossip.Cluster{first, second, follower})
	first.Crash()
	sound := newWorld(t).join("sound")

	askAt := func(ctx context.Context, addrs ...string) error {
		_, err := gossip.Inspect(ctx, gossip.Config{Join: addrs})
		return err
	}
	for name, c := range map[string]struct {
		timeout time.Duration
		ask     func(context.Context, *testing.T) error
	}{
		"in a follower": {time.Second / 2, func(ctx context.Context, t *testing.T) error {
			_, err := follower.Inspect(ctx)
			if err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%q does not match the error of the context", err)
			}
			return err
		}},
		"beside a silent node": {5 * time.Second, func(ctx context.Context, t *testing.T) error {
			return askAt(ctx, forwardInTurn(t), follower.Addr())
		}},
		"if little time is left for the report": {time.Second, func(ctx context.Context, t *testing.T) error {
			return askAt(ctx, forwardInTurn(t, sound.Addr(), follower.Addr()))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const want = "follower cannot tell who holds the ids, as it waits for sick"
			var err error
			for end := time.Now().Add(patience / 2); time.Now().Before(end); { // a busy node may answer too late
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				err = c.ask(ctx, t)
				cancel()
				if err != nil && strings.HasSuffix(err.Error(), want) {
					return
				}
			}
			t.Errorf("the error is %v, want %q", err, want)
		})
	}
}

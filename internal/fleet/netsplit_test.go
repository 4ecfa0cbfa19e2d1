package fleet

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"highlander/gossip"
	"highlander/internal/test/suite"
)

func TestSplitDropsTheRepliesOfTheOtherSide(t *testing.T) {
	for addr, want := range map[string]string{"other-side:1": "", "own-side:1": "reply"} {
		near, far := net.Pipe()
		port := &gossip.Port{Dial: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
		network := NewNetwork(port)
		conn, err := port.Dial(t.Context(), "tcp", addr)
		suite.Must(t, err)
		network.Split("other-side:1")

		var peer sync.WaitGroup
		peer.Go(func() {
			_, _ = io.WriteString(far, "reply")
			_ = far.Close()
		})
		if got, err := io.ReadAll(conn); string(got) != want || err != nil {
			t.Errorf("read %q, %v from %s; want %q", got, err, addr, want)
		}
		peer.Wait()
	}
}

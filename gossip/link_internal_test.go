package gossip

import (
	"bufio"
	"encoding/gob"
	"net"
	"testing"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/test/suite"
)

// With a quorum, a stream that hangs up and a port that refuses prove that a node has ended.
func TestOnlyADirectStreamWithoutAGoodbyeHangsUp(t *testing.T) {
	for name, test := range map[string]struct {
		isRelayed bool
		last      packet
		want      bool
	}{
		"the process ends":         {want: true},
		"the relay ends":           {isRelayed: true},
		"the node closes the link": {last: packet{Last: true}},
	} {
		a := newAgent(&Cluster{log: suite.Logger()}, coordinator.Peer{Name: "a"})
		near, far := net.Pipe()
		go func() {
			test.last.Answer = &answer{} // the only kind of packet that needs no running agent
			_ = gob.NewEncoder(far).Encode(test.last)
			_ = far.Close()
		}()
		l := newLink(a, 1)
		l.serve(&stream{Conn: near, reader: bufio.NewReader(near), forget: func() bool { return true }, isRelayed: test.isRelayed})
		if l.hungUp != test.want {
			t.Errorf("%s: hungUp is %t, want %t", name, l.hungUp, test.want)
		}
	}
}

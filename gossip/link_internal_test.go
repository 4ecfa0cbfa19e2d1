package gossip

import (
	"bufio"
	"encoding/gob"
	"net"
	"syscall"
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

// brokenConn is a connection whose error goes to the first write. Reads then see an ordinary end.
type brokenConn struct {
	net.Conn
	far net.Conn
	err error
}

func (c brokenConn) Write([]byte) (int, error) {
	_ = c.far.Close()
	return 0, &net.OpError{Op: "write", Err: c.err}
}

// Close does nothing, so that the read sees the end and not a closed connection.
func (brokenConn) Close() error { return nil }

func TestResetThatAWriteGetsIsNoHangUp(t *testing.T) {
	for err, want := range map[syscall.Errno]bool{syscall.ECONNRESET: false, syscall.EPIPE: true} {
		near, far := net.Pipe()
		conn := brokenConn{Conn: near, far: far, err: err}
		l := newLink(newAgent(&Cluster{log: suite.Logger()}, coordinator.Peer{Name: "a"}), 1)
		l.send(packet{})
		l.serve(&stream{Conn: conn, reader: bufio.NewReader(conn), forget: func() bool { return true }})
		if l.hungUp != want {
			t.Errorf("after the write has failed with %q, hungUp is %t", err, l.hungUp)
		}
	}
}

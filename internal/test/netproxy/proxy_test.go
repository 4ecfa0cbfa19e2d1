package netproxy_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
)

// patience is a safety net: no step is expected to need a noticeable part of it.
const patience = time.Minute

// world is a proxy before a server that the test plays itself.
type world struct {
	*testing.T
	*netproxy.Proxy
	listener net.Listener
}

func newWorld(t *testing.T) *world {
	t.Helper()
	listener, err := net.Listen("tcp", suite.LoopbackIP()+":0") // nobody else takes it once it is closed
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	proxy, err := netproxy.New(listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close) // waits for all its goroutines
	return &world{t, proxy, listener}
}

// end is one end of a connection.
type end struct {
	*world
	net.Conn
}

// connect returns both ends of a connection through the proxy.
func (w *world) connect() (client, server end) {
	w.Helper()
	client = w.dial()
	conn, err := w.listener.Accept()
	return client, w.end(conn, err)
}

func (w *world) dial() end {
	w.Helper()
	conn, err := net.Dial("tcp", w.Addr())
	return w.end(conn, err)
}

func (w *world) end(conn net.Conn, err error) end {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	return end{w, conn}
}

func (e end) say(text string) {
	e.Helper()
	if _, err := e.Write([]byte(text)); err != nil {
		e.Fatal(err)
	}
}

func (e end) hear(text string) {
	e.Helper()
	got := make([]byte, len(text))
	if _, err := io.ReadFull(e, got); err != nil || string(got) != text {
		e.Fatalf("heard %q (%v), want %q", got, err, text)
	}
}

// hearNothing checks that neither data nor the end comes.
func (e end) hearNothing() {
	e.Helper()
	e.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, err := e.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		e.Fatalf("heard %d bytes (%v), want nothing", n, err)
	}
	e.SetReadDeadline(time.Now().Add(patience))
}

// hearEnd checks that the connection ends, and nothing comes before that.
func (e end) hearEnd() {
	e.Helper()
	if rest, err := io.ReadAll(e); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		e.Fatalf("heard %q (%v), want the end", rest, err)
	}
}

func TestBothDirectionsPass(t *testing.T) {
	client, server := newWorld(t).connect()
	client.say("question")
	server.hear("question")
	server.say("answer")
	client.hear("answer")
	client.Conn.Close()
	server.hearEnd()
}

func TestOneDirectionIsCut(t *testing.T) {
	for name, cut := range map[string]func(w *world, client, server end) (mute, deaf end){
		"send":    func(w *world, client, server end) (mute, deaf end) { w.CutSend(); return client, server },
		"receive": func(w *world, client, server end) (mute, deaf end) { w.CutReceive(); return server, client },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			client, server := w.connect()
			mute, deaf := cut(w, client, server)
			mute.say("lost")
			deaf.hearNothing()
			deaf.say("word")
			mute.hear("word")
			during := w.dial() // which leads nowhere
			during.say("question")
			during.hearNothing()
			for end := time.Now().Add(patience); w.Ignored() == 0; time.Sleep(time.Millisecond) {
				if time.Now().After(end) {
					t.Fatal("the proxy does not ignore the new connection")
				}
			}
			w.Mend()
			for _, e := range []end{mute, deaf, during} {
				e.hearEnd()
			}
			client, server = w.connect()
			w.Mend() // again
			client.say("question")
			server.hear("question")
		})
	}
}

// The server must not learn that the client has gone, until the cut is mended: that
// is what makes a server keep a session that nobody has.
func TestEndOfAConnectionIsLostToo(t *testing.T) {
	for name, linger := range map[string]int{"closed": -1, "reset": 0} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			client, server := w.connect()
			w.CutSend()
			client.Conn.(*net.TCPConn).SetLinger(linger)
			client.Conn.Close()
			for range 50 { // to nobody, and nobody says so
				server.say("word")
			}
			server.hearNothing()
			w.Mend()
			server.hearEnd()
		})
	}
}

func TestBreakEndsConnections(t *testing.T) {
	w := newWorld(t)
	client, server := w.connect()
	w.Break()
	client.hearEnd()
	server.hearEnd()
	client, server = w.connect()
	client.say("question")
	server.hear("question")
}

func TestConnectionToAServerThatIsDownEnds(t *testing.T) {
	w := newWorld(t)
	w.listener.Close()
	w.dial().hearEnd()
}

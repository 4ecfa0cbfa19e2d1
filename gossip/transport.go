package gossip

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"highlander/internal/hooks"
)

const (
	packetBuffer = 2 << 20 // receive buffer of the UDP socket, in bytes
	dialTimeout  = 2 * time.Second
)

// Port is a TCP port and the UDP port of the same number, on which a node listens.
type Port struct {
	tcp     net.Listener
	udp     hooks.Packets
	dialUDP hooks.Dial
	isFree  func(port int) bool // whether no process has another port of this address
	binding sync.Mutex          // keeps one call of canBind from taking another's socket for a node

	// Dial and Send reach other nodes. Tests replace them to inject faults.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	Send func(packet []byte, addr string) error
}

func init() {
	hooks.NewPort = func(tcp net.Listener, udp hooks.Packets, dial hooks.Dial) any {
		p := &Port{tcp: tcp, udp: udp, dialUDP: dial, Dial: dial, isFree: func(int) bool { return true }}
		p.Send = p.send
		return p
	}
}

func (p *Port) bind(addr netip.AddrPort) (err error) {
	if p.tcp, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr)); err != nil {
		return err
	}
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(p.Addr().AddrPort()))
	if err != nil {
		p.tcp.Close()
		return err
	}
	_ = udp.SetReadBuffer(packetBuffer) // it may be more than the system allows
	p.udp, p.dialUDP, p.isFree = udp, new(net.Dialer).DialContext, p.canBind
	return nil
}

// canBind reports whether another UDP port of p's address is free. A node that starts in that moment
// takes the next port.
func (p *Port) canBind(port int) bool {
	p.binding.Lock()
	defer p.binding.Unlock()
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: p.Addr().IP, Zone: p.Addr().Zone, Port: port})
	if err == nil {
		_ = udp.Close()
	}
	return err == nil
}

// isReal reports whether p is a port of the operating system, and not of a simulation.
func (p *Port) isReal() bool {
	_, isTCP := p.tcp.(*net.TCPListener)
	return isTCP
}

// Addr returns the address on which the node listens.
func (p *Port) Addr() *net.TCPAddr { return p.tcp.Addr().(*net.TCPAddr) }

// File returns another descriptor of the TCP socket. While any process has one open, the
// kernel does not refuse connections. So other nodes do not take this node for dead, even
// after its process has ended.
func (p *Port) File() (*os.File, error) { return p.tcp.(*net.TCPListener).File() }

// Close closes the port.
func (p *Port) Close() error { return errors.Join(p.tcp.Close(), p.udp.Close()) }

func (p *Port) send(packet []byte, addr string) error {
	to, err := netip.ParseAddrPort(addr) // a host name would be looked up
	if err == nil {
		_, err = p.udp.WriteToUDPAddrPort(packet, to)
	}
	return err
}

// isErrno says whether err is the system error unix, or windows on Windows, where the E
// constants of package syscall are not the numbers that sockets return.
func isErrno(err error, unix, windows syscall.Errno) bool {
	return errors.Is(err, unix) || errors.Is(err, windows)
}

const (
	handshakeTimeout = 5 * time.Second // to prove a key and greet

	// tlsAlert is "handshake failure". It is the answer to a node that does not encrypt its streams,
	// or that encrypts them where there are no keys.
	tlsAlert = "\x15\x03\x03\x00\x02\x02\x28"

	tlsHandshake = 0x16 // the first byte that a node with a key sends
)

// transport opens and serves the streams of a node. Both ends of a stream have proved that they
// have a key, if the cluster has any, and have greeted each other.
type transport struct {
	port      *Port
	keys      *keys
	log       *slog.Logger
	introduce func(net.Conn, greeting) greeting // adds the fields that describe this end
	serve     func(*stream)                     // answers a greeting, and closes the stream in the end
	serving   sync.WaitGroup

	isPrivate       bool // see owner.go
	hasUserKey      bool // see user_key.go
	answersAnyCheck bool // see Config.answersAnyCheck

	// For incoming streams.
	label        string
	patience     time.Duration        // either end of a handshake may be slow
	refuse       func(*stream, error) // answers a greeting that cannot be understood
	acceptError  func(error)
	noteStranger func() // a client that has greeted is not known to be this process's user

	handshakes handshakes

	refusing sync.Mutex
	refused  reminder
}

// logRefusal logs why a process must not connect to this node, ever more rarely while that lasts.
func (t *transport) logRefusal(from net.Conn, reason error) {
	t.refusing.Lock()
	defer t.refusing.Unlock()
	if t.refused.due(time.Second) { // not at once: a node that closes while it joins is refused, too
		t.log.Warn("refused a process that tried to connect", "from", from.RemoteAddr(), "reason", reason)
	}
}

// stream is a connection between two nodes. It is closed when the keys change.
type stream struct {
	net.Conn
	reader *bufio.Reader
	forget func() bool // unties the connection from the keys
	peer   greeting    // what the other end has sent

	isRelayed  bool // this end has dialed it through a third node
	isStranger bool // another user may have dialed it, and may learn only whether this node is alive, or an id is held
}

// newStream returns conn as a stream, which is encrypted if there are keys. end is tls.Client or
// tls.Server; nil: somebody else encrypts it.
func (t *transport) newStream(conn net.Conn, end func(net.Conn, *tls.Config) *tls.Conn) *stream {
	cfg, valid := t.keys.current()
	s := &stream{Conn: conn, forget: context.AfterFunc(valid, func() { conn.Close() })}
	if cfg != nil && end != nil {
		s.Conn = end(conn, cfg)
	}
	s.reader = bufio.NewReader(s.Conn)
	return s
}

func (s *stream) Read(b []byte) (int, error) { return s.reader.Read(b) }

func (s *stream) Close() error {
	s.forget()
	return s.Conn.Close()
}

// hasProvedKey reports whether the other end has shown that it has one of the keys.
func (s *stream) hasProvedKey() bool {
	conn, isEncrypted := s.Conn.(*tls.Conn)
	return isEncrypted && conn.ConnectionState().HandshakeComplete
}

// greet sends a greeting: a line of JSON, so that another kind of server answers at once.
func (s *stream) greet(g greeting) error { return json.NewEncoder(s).Encode(g) }

// readGreeting sets s.peer. The error is an *incompatibleError if the other end has sent something
// that is no greeting of a known format.
func (s *stream) readGreeting() error {
	first, err := s.reader.Peek(1)
	_, hasKey := s.Conn.(*tls.Conn) // then the other end has just proved that it has one, too
	switch {
	case err != nil:
		return err
	case !hasKey && (first[0] == tlsAlert[0] || first[0] == tlsHandshake):
		return errUnknownKey
	case first[0] != '{':
		return &incompatibleError{cause: errors.New("it does not greet as a node does"), foreign: !hasKey}
	}

	line, err := s.reader.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return &incompatibleError{cause: fmt.Errorf("its greeting is longer than %d bytes", len(line))}
	}
	if err != nil {
		return err
	}
	s.peer, err = parseGreeting(line)
	return err
}

// dial opens a stream to the node g.To; any node if that is empty. The error is errEnded if another
// node is there.
func (t *transport) dial(within time.Duration, addr string, g greeting) (*stream, error) {
	conn, err := t.connect(min(within, dialTimeout), addr)
	if err != nil {
		return nil, err
	}
	return t.handshake(within, conn, g)
}

// connect opens a connection, unless all streams are to be closed.
func (t *transport) connect(within time.Duration, addr string) (net.Conn, error) {
	if _, err := netip.ParseAddrPort(addr); err != nil { // it may come from a stranger
		return nil, err
	}
	ctx, cancel := context.WithTimeout(t.keys.streams, within)
	defer cancel()
	return t.port.Dial(ctx, "tcp", addr)
}

func (t *transport) handshake(within time.Duration, conn net.Conn, g greeting) (*stream, error) {
	if err := t.checkListener(conn, g); err != nil {
		_ = conn.Close()
		return nil, err
	}
	end := tls.Client
	if t.hasUserKey && !addrPortOf(conn.RemoteAddr()).Addr().IsLoopback() { // no other host has that key
		end = nil
	}
	s := t.newStream(conn, end)
	s.isRelayed = g.Relayed
	s.SetDeadline(time.Now().Add(within))
	err := s.greet(t.introduce(conn, g))
	if err == nil {
		err = s.readGreeting()
	}
	var remote *net.OpError
	switch {
	case errors.Is(err, errUnknownKey), errors.As(err, &remote) && remote.Op == "remote error":
		err = errKeyDiffers
	case errors.As(err, new(tls.RecordHeaderError)):
		err = &incompatibleError{cause: errors.New("it does not greet as a node does"), foreign: true}
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = errSilent
	case err != nil:
	case s.peer.Ended:
		err = errEnded
	case s.peer.Refused != "":
		err = &refusedError{s.peer.Refused}
	case s.peer.UnknownUser:
		err = &incompatibleError{isPlain: true, cause: errUnknownUser, label: s.peer.Label}
	case s.peer.From.Name == "":
		err = &incompatibleError{release: s.peer.Release, cause: errors.New("its greeting names no node"), label: s.peer.Label, foreign: s.peer.Label == ""}
	default:
		s.SetDeadline(time.Time{})
		return s, nil
	}
	s.Close()
	return nil, err
}

// accept serves incoming streams until the port is closed.
func (t *transport) accept() {
	for {
		conn, err := t.port.tcp.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // too many open files
			t.acceptError(err)
			time.Sleep(10 * time.Millisecond)
		default:
			if evicted := t.handshakes.admit(conn); evicted != nil {
				t.logRefusal(evicted, errTooManyHandshakes)
			}
			t.serving.Go(func() { t.take(conn, handshakeTimeout+t.patience) })
		}
	}
}

// newIncomingStream returns conn as a stream. With the user key, it waits for the first byte, because other
// users send their questions without encryption.
func (t *transport) newIncomingStream(conn net.Conn) *stream {
	if !t.hasUserKey {
		return t.newStream(conn, tls.Server)
	}
	plain := t.newStream(conn, nil)
	if first, err := plain.reader.Peek(1); err != nil || first[0] != tlsHandshake {
		return plain
	}
	return t.newStream(plain, tls.Server)
}

// take waits for the greeting on an incoming connection, and serves the stream.
func (t *transport) take(conn net.Conn, within time.Duration) {
	_ = conn.SetDeadline(time.Now().Add(within))
	s := t.newIncomingStream(conn)
	err := s.readGreeting()
	t.handshakes.finish(conn)
	if !t.admitClient(s) {
		_ = s.Close()
		return
	}
	if err == nil {
		s.SetDeadline(time.Time{})
		t.serve(s)
		return
	}

	switch {
	case errors.As(err, new(*incompatibleError)):
		t.refuse(s, err)
	case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded),
		isErrno(err, syscall.ECONNRESET, 10054), errors.Is(err, syscall.EPIPE):
		// A health check has only opened the port, or one end was too slow. That says nothing about keys.
	case s.hasProvedKey():
		// If a write of the other end times out, TLS cannot decrypt the record with which it closes.
	default:
		t.logRefusal(conn, fmt.Errorf("the key differs, or this is no node: %w", err))
		_, _ = conn.Write([]byte(tlsAlert))
	}
	s.Close()
}

package gossip

import (
	"fmt"
	"net"
	"net/netip"
	"os"

	"highlander/internal/sys/sockowner"
)

// A cluster without a key is private: it belongs to one user of the host, and root may send it requests. The
// kernel names the user at the other end of each connection and packet. A secret file would do the same, but
// needs a writable home.

// errOtherUser refuses a node of another user.
var errOtherUser = &refusedError{"the node belongs to another user; run as that user, or give both the same " + KeyEnv}

// wantsPrivacy reports whether nothing but the owners of sockets can keep other users out. A simulated network has no users.
func (cfg Config) wantsPrivacy() bool {
	return !cfg.hasKeys() && !cfg.Insecure && (cfg.Port == nil || cfg.Port.isReal())
}

func (cfg Config) isPrivate() bool { return cfg.wantsPrivacy() && sockowner.Check() == nil }

// admitClient reports whether the user who has opened s may have the stream, and answers if not.
func (t *transport) admitClient(s *stream) bool {
	if !t.isPrivate {
		return true
	}
	uid, err := sockowner.OfClient(addrPortOf(s.RemoteAddr()), addrPortOf(s.LocalAddr()))
	if err == nil && uid == os.Geteuid() {
		return true
	}
	if t.noteStranger(); err != nil { // the client has given up
		return false
	}

	q := s.peer.Question
	asksIfHeld := q.ID != "" && q == question{ID: q.ID}
	if s.peer.For == forLookup && (uid == 0 || asksIfHeld) {
		s.isStranger = uid != 0
		return true
	}
	_ = s.greet(greeting{Refused: errOtherUser.reason}) // the client may have gone
	return false
}

// checkListener returns an error if conn, which was dialed to send g, does not lead to this process's user.
func (t *transport) checkListener(conn net.Conn, g greeting) error {
	addr := addrPortOf(conn.RemoteAddr())
	if !t.isPrivate || !addr.Addr().IsLoopback() {
		return nil
	}
	switch uid, err := sockowner.OfListener(addr); {
	case err != nil:
		return fmt.Errorf("find the user at %s: %w", addr, err)
	case uid == os.Geteuid():
		return nil
	case g.To != "": // the port of that node has a new owner
		return errEnded
	}
	return errOtherUser
}

// admitsPacket reports whether a packet comes from this process's user. The last packets of a member
// may be read after its port has closed.
func (c *Cluster) admitsPacket(from net.Addr) bool {
	if !c.transport.isPrivate {
		return true
	}
	uid, err := sockowner.OfSender(addrPortOf(from), c.cfg.Port.Addr().AddrPort())
	if err != nil {
		return c.isMemberAt(from.String())
	}
	return uid == os.Geteuid()
}

// addrPortOf returns the IP address and port of a socket, or the zero value for any other address.
func addrPortOf(addr net.Addr) netip.AddrPort {
	if socket, ok := addr.(interface{ AddrPort() netip.AddrPort }); ok {
		return socket.AddrPort()
	}
	return netip.AddrPort{}
}

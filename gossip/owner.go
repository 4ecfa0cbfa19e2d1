package gossip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"highlander/internal/base/release"
	"highlander/internal/sys/sockowner"
)

// A cluster without a configured key is private: it belongs to one user of the host. Linux names the user at the
// other end of each connection and packet, and root may send requests too. On other systems, the user key
// proves the user: see user_key.go. Linux does without that key, because it needs a writable home.

// errOtherUser refuses a node of another user.
var errOtherUser = &refusedError{"the node belongs to another user; run as that user, or give both the same " + KeyEnv}

// errUnknownOwner says that the system does not list a socket, as when a sandbox shares the host's network.
var errUnknownOwner = errors.New("the system does not name the user at that port")

// errUnknownUser is the answer of a private node that cannot tell whose process has connected.
var errUnknownUser = errors.New("the node admits only its own user, and cannot identify this process; give both the same " + KeyEnv + ", or both insecure=true")

// isPrivate reports whether the cluster belongs to one user. A simulated network has no users.
func (cfg Config) isPrivate() bool {
	return !cfg.hasKeys() && !cfg.Insecure && (cfg.Port == nil || cfg.Port.isReal())
}

// withPrivacy returns cfg with the user key if it needs one, or an error if nothing can keep other users out.
func (cfg Config) withPrivacy() (_ Config, err error) {
	switch {
	case !cfg.isPrivate(), cfg.userKey != nil:
	case runtime.GOOS == "linux" && cfg.home == "":
		err = sockowner.Check()
	default:
		cfg.userKey, err = loadUserKey(cfg.home)
	}
	if err != nil {
		return cfg, &refusedError{fmt.Sprintf("cannot keep other users out of a cluster without a key: %v; set %s, or insecure=true to admit them", err, KeyEnv)}
	}
	return cfg, nil
}

// answersAnyCheck reports whether a private node tells any user that it is alive, and does nothing else for such a
// stream. Where finding the user can take seconds, the checking node would otherwise give this one up, and start a second
// child. With a quorum, a late answer only stops children, and an answer has further meanings.
func (cfg Config) answersAnyCheck() bool {
	return cfg.isPrivate() && cfg.Quorum <= 1 && sockowner.IsSlow()
}

// admitClient reports whether the user who has opened s may have the stream, and answers if not.
func (t *transport) admitClient(s *stream) bool {
	if !t.isPrivate || s.hasProvedKey() {
		return true
	}
	if t.answersAnyCheck && s.peer.To != "" && (s.peer.For == forChecking || s.peer.For == forReaching) {
		s.isStranger = true
		return true
	}
	uid, err := 0, errUnknownOwner
	if !t.hasUserKey {
		uid, err = sockowner.OfClient(addrPortOf(s.RemoteAddr()), addrPortOf(s.LocalAddr()))
	}
	isKnown := err == nil
	if isKnown && uid == os.Geteuid() {
		return true
	}
	if s.peer.For != "" { // otherwise it may be another node's survey, and the two would survey each other forever
		t.noteStranger()
	}

	q := s.peer.Question
	isRoot, asksIfHeld := isKnown && uid == 0, q.ID != "" && q == question{ID: q.ID}
	if s.peer.For == forLookup && (isRoot || asksIfHeld) {
		s.isStranger = !isRoot
		return true
	}
	answer := greeting{Refused: errOtherUser.reason}
	if !isKnown { // it may be a node of this user, which must not start a second cluster
		answer = greeting{UnknownUser: true, Label: t.label, Format: release.Format, Release: release.Name()}
	}
	_ = s.greet(answer) // the client may have gone
	return false
}

// checkListener returns an error if conn, which was dialed to send g, does not lead to this process's user.
func (t *transport) checkListener(conn net.Conn, g greeting) error {
	addr := addrPortOf(conn.RemoteAddr())
	if !t.isPrivate || t.hasUserKey || !addr.Addr().IsLoopback() {
		return nil
	}
	switch uid, err := sockowner.OfListener(addr); {
	case err != nil:
		return fmt.Errorf("%s: %w: %v", addr, errUnknownOwner, err)
	case uid == os.Geteuid():
		return nil
	case g.To != "": // the port of that node has a new owner
		return errEnded
	}
	return errOtherUser
}

// checkRival returns an *incompatibleError if the node at addr could run this node's ids a second time. Otherwise
// it returns err, which is why this node has failed to join that node.
//
// Two private nodes that recognize each other as different users are no rivals, because they ask each other before they
// use an id: see other_users.go.
func (c *Cluster) checkRival(addr string, err error) error {
	isUnlisted := errors.Is(err, errUnknownOwner)
	if !isUnlisted && (c.cfg.userKey == nil || !errors.Is(err, errKeyDiffers)) {
		return err
	}

	anybody := &transport{port: c.cfg.Port, keys: noKeys(c.ctx), introduce: introduceAs(c.cfg.Label, c.name)}
	s, refusal := anybody.dial(c.visitTimeout(), addr, greeting{For: forReaching})
	if refusal == nil {
		_ = s.Close()
	}
	private, isPrivate := errors.AsType[*incompatibleError](refusal)
	isPrivate = isPrivate && private.cause == errUnknownUser && private.label == c.cfg.Label || errors.Is(refusal, errOtherUser)
	switch {
	case isUnlisted && (refusal == nil || isPrivate):
		return &incompatibleError{isPlain: true, cause: fmt.Errorf("the system does not name the user of the node at %s; give all nodes the same %s", addr, KeyEnv)}
	case refusal == nil:
		return &incompatibleError{isPlain: true, cause: fmt.Errorf("the node at %s has no key, and admits all users; stop it, or join it with insecure=true", addr)}
	}
	return err
}

// admitsPacket reports whether a packet that this node could decrypt comes from this process's user. The last
// packets of a member may be read after its port has closed.
func (c *Cluster) admitsPacket(from net.Addr) bool {
	if !c.transport.isPrivate || c.transport.hasUserKey {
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

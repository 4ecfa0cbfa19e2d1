package sockowner

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// The layout of struct inet_diag_req_v2 and struct inet_diag_msg: see sock_diag(7).
const (
	requestSize = 56

	answerSize      = 72
	answerStateAt   = 1
	answerUIDAt     = 64
	answerInodeAt   = 68
	stateOfListener = 10
)

// netlink is a sock_diag socket.
type netlink struct {
	fd     int
	asking sync.Mutex // pairs each request with its answer
}

func openNetlink() (source, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	return &netlink{fd: fd}, err
}

func (n *netlink) close() { _ = unix.Close(n.fd) }

func (n *netlink) owners(sockets []socket) (map[socket]int, error) {
	owners := map[socket]int{}
	for _, s := range sockets {
		switch uid, err := n.owner(s); {
		case err == nil:
			owners[s] = uid
		case !errors.Is(err, syscall.ENOENT):
			return nil, err
		}
	}
	return owners, nil
}

func (n *netlink) owner(s socket) (uid int, err error) {
	source, destination := s.local, s.remote
	if s.protocol == syscall.IPPROTO_UDP { // the kernel looks for the receiver of the reply
		source, destination = destination, source
	}
	n.asking.Lock()
	defer n.asking.Unlock()
	if _, err := unix.Write(n.fd, request(s.protocol, source, destination)); err != nil {
		return 0, err
	}
	var message [unix.NLMSG_HDRLEN + answerSize]byte // the kernel drops the attributes that follow
	if _, err := unix.Read(n.fd, message[:]); err != nil {
		return 0, err
	}

	answer, order := message[unix.NLMSG_HDRLEN:], binary.NativeEndian
	isClosed := order.Uint32(answer[answerInodeAt:]) == 0 // it then seems to belong to root
	switch {
	case order.Uint16(message[4:]) == unix.NLMSG_ERROR:
		return 0, syscall.Errno(-int32(order.Uint32(answer)))
	case isClosed, destination.IsValid() && answer[answerStateAt] == stateOfListener: // a listener stands in for a connection that is gone
		return 0, syscall.ENOENT
	}
	return int(order.Uint32(answer[answerUIDAt:])), nil
}

func request(protocol uint8, source, destination netip.AddrPort) []byte {
	message := make([]byte, unix.NLMSG_HDRLEN+requestSize)
	binary.NativeEndian.PutUint32(message, uint32(len(message)))
	binary.NativeEndian.PutUint16(message[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(message[6:], unix.NLM_F_REQUEST)

	r := message[unix.NLMSG_HDRLEN:]
	r[0], r[1] = unix.AF_INET6, protocol
	if source.Addr().Unmap().Is4() {
		r[0] = unix.AF_INET
	}
	binary.BigEndian.PutUint16(r[8:], source.Port())
	binary.BigEndian.PutUint16(r[10:], destination.Port())
	copy(r[12:], source.Addr().Unmap().AsSlice())
	copy(r[28:], destination.Addr().Unmap().AsSlice())
	binary.NativeEndian.PutUint64(r[48:], ^uint64(0)) // INET_DIAG_NOCOOKIE
	return message
}

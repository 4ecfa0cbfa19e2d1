package sockowner

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// A source names the owners of sockets. It keeps its files open, so that a process that has run out of file
// descriptors can still ask.
type source interface {
	// owners returns the owners of those sockets that are open, and possibly of further sockets. The caller passes at
	// least one socket, all with the same protocol, and must not change the result. Calls may be concurrent.
	owners(sockets []socket) (map[socket]int, error)
	close()
}

var (
	choosing sync.Mutex
	chosen   source // nil until a source has worked
)

// Check returns why the owners of sockets cannot tell this process's user from the other users, or nil.
func Check() error {
	_, err := choose()
	return err
}

// IsSlow reports whether [OfClient] takes longer with each connection of the host.
func IsSlow() bool {
	s, _ := choose() // nil after an error
	_, readsTables := s.(proc)
	return readsTables
}

func lookUp(sockets []socket) (map[socket]int, error) {
	s, err := choose()
	if err != nil || len(sockets) == 0 {
		return nil, err
	}
	return s.owners(sockets)
}

// choose returns the first source that works. Netlink comes first, because it finds a socket in microseconds,
// whereas /proc takes milliseconds to list all sockets.
func choose() (source, error) {
	choosing.Lock()
	defer choosing.Unlock()
	if chosen != nil {
		return chosen, nil
	}
	if uid := os.Geteuid(); standsForUnmappedUsers(uid) {
		return nil, fmt.Errorf("in this user namespace, uid %d also stands for the other users of the host", uid)
	}
	s, netlinkErr := try(openNetlink)
	if netlinkErr != nil {
		var err error
		if s, err = try(openProc); err != nil {
			return nil, fmt.Errorf("the system does not name the owners of sockets (netlink: %w; /proc/self/net/tcp: %w)", netlinkErr, err)
		}
	}
	chosen = s
	return s, nil
}

// try opens a source, and returns it if it names the owner of a new listener.
func try(open func() (source, error)) (source, error) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, err
	}
	defer func() { _ = ln.Close() }()
	s, err := open()
	if err != nil {
		return nil, err
	}
	own := socket{protocol: syscall.IPPROTO_TCP, local: ln.Addr().(*net.TCPAddr).AddrPort()}
	owners, err := s.owners([]socket{own})
	if uid, isListed := owners[own]; !isListed || uid != os.Geteuid() {
		s.close()
		return nil, cmp.Or(err, errors.New("this process's socket is not listed"))
	}
	return s, nil
}

// standsForUnmappedUsers reports whether the sockets of other users may seem to belong to uid. A user namespace
// shows all users that it does not map as one uid. That is harmless if the namespace has a network of its own,
// as a rootless container does, because those users have no sockets there.
func standsForUnmappedUsers(uid int) bool {
	return uid == overflowUID() && hasUnmappedUsers() && usesOuterNetwork()
}

func overflowUID() int {
	text, _ := os.ReadFile("/proc/sys/kernel/overflowuid") // a sandbox may hide it
	if uid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		return uid
	}
	return 65534
}

func hasUnmappedUsers() bool {
	text, _ := os.ReadFile("/proc/self/uid_map") // without it, no user counts as mapped
	var mapped uint64
	for line := range strings.Lines(string(text)) {
		var inner, outer, count uint64
		_, _ = fmt.Sscan(line, &inner, &outer, &count) // after an error, count is zero
		mapped += count
	}
	return mapped < 1<<32-1
}

// usesOuterNetwork reports whether this process's network belongs to a user namespace outside its own: see ioctl_nsfs(2).
func usesOuterNetwork() bool {
	network, err := unix.Open("/proc/self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(network) }()
	owner, err := unix.IoctlRetInt(network, unix.NS_GET_USERNS)
	if err == nil {
		_ = unix.Close(owner)
	}
	return errors.Is(err, unix.EPERM)
}

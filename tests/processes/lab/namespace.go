//go:build linux

package lab

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"
)

// namespace is a network namespace without a name: a thread of this process
// lives in it, and so does what that thread starts.
type namespace struct {
	tap    *os.File
	bridge *os.File // nil: there is none
	calls  chan func()
	ended  chan struct{}
}

// host says what a namespace looks like to the processes in it.
type host struct {
	addr       netip.Addr
	bridge     Bridge
	resolvConf string // the file that stands at /etc/resolv.conf; empty: the machine's own
}

// Bridge says whether nodes have an interface as Docker makes it: docker0, with
// the same address on every host.
type Bridge int

const (
	NoBridge     Bridge = iota
	BridgeBefore        // it comes before the interface to the other nodes
	BridgeAfter
)

// bridgeAddr is the address that Docker gives to its bridge.
var bridgeAddr = netip.MustParsePrefix("172.17.0.1/16")

// nodeBits is the length of the prefix of the nodes' network: as large as that of
// the bridge, so that nothing but the order tells the two apart.
const nodeBits = 16

// nodeAddr is the address of the n-th node, the same in every lab: the
// namespaces of two of them do not know of each other.
func nodeAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 77, 0, byte(n + 1)}) }

// publicAddr is the same in a lab whose nodes have public addresses.
func publicAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{203, 0, 113, byte(n + 1)}) }

func addrPort(n int, port uint16) netip.AddrPort { return netip.AddrPortFrom(nodeAddr(n), port) }

// newNamespace makes the namespace of a node, with a TAP device in it.
func newNamespace(h host) (*namespace, error) {
	ns := &namespace{calls: make(chan func()), ended: make(chan struct{})}
	made := make(chan error)
	go ns.live(h, made)
	if err := <-made; err != nil {
		return nil, fmt.Errorf("network namespace of %v: %w", h.addr, err)
	}
	return ns, nil
}

// live runs the thread of the namespace, which ends with this goroutine, as that
// stays locked to it.
func (ns *namespace) live(h host, made chan<- error) {
	defer close(ns.ended)
	runtime.LockOSThread()
	err := unix.Unshare(unix.CLONE_NEWNET)
	if err == nil {
		err = mountOwnFiles(h.resolvConf)
	}
	if err == nil {
		err = ns.plug(h)
	}
	made <- err
	if err != nil {
		return
	}
	for call := range ns.calls {
		call()
	}
}

// start starts a process in the namespace. It gets the parent-death signal,
// if it is to have one, when the namespace is closed.
func (ns *namespace) start(cmd *exec.Cmd) error {
	var err error
	ns.do(func() { err = cmd.Start() })
	return err
}

// do calls a function in the namespace: sockets and processes that it makes
// belong there.
func (ns *namespace) do(call func()) {
	done := make(chan struct{})
	ns.calls <- func() { defer close(done); call() }
	<-done
}

// close ends the thread; the namespace goes with the last process in it.
func (ns *namespace) close() {
	if ns.bridge != nil {
		ns.bridge.Close()
	}
	close(ns.calls)
	<-ns.ended
}

// mountOwnFiles gives this thread, and what it starts, the files in which hosts differ: an empty
// /dev/shm, so that only a restart on the same node can prove a death, and the file at path as
// /etc/resolv.conf, unless path is empty.
func mountOwnFiles(path string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("make a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("keep mounts private: %w", err)
	}
	if err := unix.Mount("tmpfs", "/dev/shm", "tmpfs", 0, ""); err != nil {
		return fmt.Errorf("mount /dev/shm: %w", err)
	}
	if path == "" {
		return nil
	}
	if err := unix.Mount(path, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount %s at /etc/resolv.conf: %w", path, err)
	}
	return nil
}

// plug makes the interfaces.
func (ns *namespace) plug(h host) (err error) {
	defer func() {
		if err != nil {
			ns.unplug()
		}
	}()
	if h.bridge == BridgeBefore {
		if ns.bridge, err = makeTAP("docker0", bridgeAddr); err != nil {
			return err
		}
	}
	if ns.tap, err = makeTAP(nodeDevice, netip.PrefixFrom(h.addr, nodeBits)); err != nil {
		return err
	}
	if h.bridge == BridgeAfter {
		if ns.bridge, err = makeTAP("docker0", bridgeAddr); err != nil {
			return err
		}
	}
	return bringUp("lo")
}

func (ns *namespace) unplug() {
	for _, device := range []*os.File{ns.tap, ns.bridge} {
		if device != nil {
			device.Close()
		}
	}
}

// nodeDevice is the interface to the other nodes.
const nodeDevice = "lab0"

// makeTAP makes a TAP device in this thread's namespace, with an address.
func makeTAP(name string, addr netip.Prefix) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	req, err := unix.NewIfreq(name)
	if err == nil {
		req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("make the TAP device %s: %w", name, err)
	}
	err = setAddr(name, addr)
	if err == nil {
		err = bringUp(name)
	}
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// setAddr replaces the address of an interface.
func setAddr(device string, addr netip.Prefix) error {
	ip := addr.Addr().As4()
	if err := configure(device, unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(ip[:]) }); err != nil {
		return fmt.Errorf("%s: set the address: %w", device, err)
	}
	mask := net.CIDRMask(addr.Bits(), 32)
	if err := configure(device, unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr(mask) }); err != nil {
		return fmt.Errorf("%s: set the net mask: %w", device, err)
	}
	return nil
}

func bringUp(device string) error {
	if err := configure(device, unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP); return nil }); err != nil {
		return fmt.Errorf("%s: bring it up: %w", device, err)
	}
	return nil
}

// configure changes an interface in this thread's namespace.
func configure(device string, request uint, set func(*unix.Ifreq) error) error {
	sock, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(sock)
	req, err := unix.NewIfreq(device)
	if err == nil {
		err = set(req)
	}
	if err != nil {
		return err
	}
	return unix.IoctlIfreq(sock, request, req)
}

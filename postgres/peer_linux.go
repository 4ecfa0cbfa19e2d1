package postgres

import (
	"net"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
)

// isPostmaster reports whether the process that listens at the other end of a socket is the parent
// of a backend. It is false for a proxy, and for a server in another PID namespace.
func isPostmaster(socket *net.UnixConn, backend int) bool {
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	var peer *unix.Ucred
	var peerErr error
	err = raw.Control(func(fd uintptr) { peer, peerErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err != nil || peerErr != nil || peer.Pid == 0 {
		return false
	}
	process, ok := proc.Read(backend)
	return ok && process.Parent == int(peer.Pid)
}

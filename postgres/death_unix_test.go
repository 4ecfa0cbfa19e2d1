//go:build unix

package postgres_test

import (
	"net"
	"syscall"
	"testing"

	"highlander/postgres"
)

// A network may answer a keepalive with a reset, or not at all.
func TestNothingIsSentOnTheLifeConnection(t *testing.T) {
	t.Parallel()
	needProof(t)
	l := newLiving(t, sharedServer(t).URL())
	life := postgres.LifeConnection(l.Store)
	var idle string
	must(t, life.QueryRow(t.Context(), "show tcp_keepalives_idle").Scan(&idle))
	if idle != "7200" {
		t.Errorf("the server sends keepalives after %s s, want 7200", idle)
	}
	raw, err := life.PgConn().Conn().(*net.TCPConn).SyscallConn()
	must(t, err)
	keepAlive := 1
	if err := raw.Control(func(fd uintptr) {
		keepAlive, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE)
	}); err != nil {
		t.Fatal(err)
	}
	if err != nil || keepAlive != 0 {
		t.Errorf("this process sends keepalives: %d, %v", keepAlive, err)
	}
}

//go:build linux

package guard

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/suite"
	"highlander/store"
)

// leaseServer stands for a server that keeps leases.
type leaseServer struct {
	ln    *net.TCPListener
	again atomic.Int32 // how often it was asked, after the first answer
}

func newLeaseServer(t testing.TB) *leaseServer {
	t.Helper()
	// At an address of its own: for a while, the guards of other tests go on to
	// dial 127.0.0.1 at ports that were their servers'.
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(suite.LoopbackIP())})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return &leaseServer{ln: ln}
}

func (s *leaseServer) addr() string { return s.ln.Addr().String() }

// sessionEnv has the address of the leaseServer on which a highlander has a session.
const sessionEnv = "HIGHLANDER_TEST_SESSION"

// withSession starts a highlander that has a session.
func (s *leaseServer) withSession(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, sessionEnv+"="+s.addr()) }

// leaseStore is the guard's way to a leaseServer. As soon as that has answered, there
// is no session left.
type leaseStore struct {
	store.Store
	addr string
}

// addrFile stands for a URL that refers to a file. The file contains the server's address.
const addrFile = "address"

func openLeaseStore(addr string) (_ store.Store, err error) {
	if addr == addrFile {
		addr, err = smallfile.Password(addrFile)
	}
	return leaseStore{addr: addr}, err
}

func (s leaseStore) Close() error { return nil }

func (s leaseStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return err
	}
	tell(store.Changes{All: true})
	return ctx.Err()
}

// asked waits until somebody wants to end the session, and leaves the answer to the
// caller.
func (s *leaseServer) asked(t testing.TB) net.Conn {
	t.Helper()
	suite.Must(t, s.ln.SetDeadline(time.Now().Add(suite.Timeout)))
	conn, err := s.ln.Accept()
	if err != nil {
		t.Fatalf("nobody ends the session: %v", err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// answer ends the session, and the guard. One that did not wait for that comes again.
func (s *leaseServer) answer(t testing.TB, conn net.Conn) {
	t.Helper()
	answer := func(conn net.Conn) {
		conn.Write([]byte{'!'})
		conn.Close()
	}
	answer(conn)
	s.ln.SetDeadline(time.Time{})
	var answering sync.WaitGroup
	answering.Go(func() {
		for {
			conn, err := s.ln.Accept()
			if err != nil {
				return
			}
			s.again.Add(1)
			answer(conn)
		}
	})
	t.Cleanup(func() {
		s.ln.Close()
		answering.Wait()
	})
}

// mustHaveHeardNothing checks that nobody has dialed so far, or dialed again.
func (s *leaseServer) mustHaveHeardNothing(t testing.TB) {
	t.Helper()
	raw, err := s.ln.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		if isReadable(t, int(fd), 0) || s.again.Load() > 0 {
			t.Error("somebody has ended the session")
		}
	})
}

// gone waits until a process, no child of this one, is.
func gone(t testing.TB, pid int) {
	t.Helper()
	fd, err := unix.PidfdOpen(pid, 0)
	if err == unix.ESRCH {
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if !isReadable(t, fd, suite.Timeout) {
		t.Fatalf("process %d does not end", pid)
	}
}

// isReadable waits until a descriptor is.
func isReadable(t testing.TB, fd int, within time.Duration) bool {
	t.Helper()
	for end := time.Now().Add(within); ; {
		left := max(time.Until(end), 0)
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(left.Milliseconds()))
		if err != unix.EINTR {
			if err != nil {
				t.Fatal(err)
			}
			return n == 1
		}
	}
}

// When the guard ends the session, everybody is gone, and nobody waits for the guard:
// highlander's output has ended.
func TestGuardEndsTheSessionAfterTheDeathOfHighlander(t *testing.T) {
	for range 5 {
		listener, s := newListener(t), newLeaseServer(t)
		// It ignores SIGTERM, and half of it is in sessions of its own.
		h := launch(t, listener.command(t, "ignore-term", "fork", "fork-setsid", "join", "hold"), s.withSession)
		h.ready(t)
		h.tell(t, "run")
		members := listener.wait(t, 4)
		killAtOnce(t, h.cmd.Process.Pid)
		conn := s.asked(t)
		mustBeGone(t, members)
		h.waitAllGone(t) // as far as the output tells
		s.answer(t, conn)
		gone(t, h.guard)
	}
}

func TestGuardEndsTheSessionWithTheFilesOfTheCurrentRelease(t *testing.T) {
	s, first, second, link := newLeaseServer(t), t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "current")
	suite.Must(t, errors.Join(os.Symlink(first, link), os.WriteFile(filepath.Join(second, addrFile), []byte(s.addr()), 0o600)))
	h := launch(t, Command{}, func(cmd *exec.Cmd) {
		cmd.Dir, cmd.Env = link, append(cmd.Env, "PWD="+link, sessionEnv+"="+addrFile)
	})
	h.ready(t)

	suite.Must(t, errors.Join(os.Remove(link), os.Symlink(second, link)))
	killAtOnce(t, h.cmd.Process.Pid)
	s.answer(t, s.asked(t))
	gone(t, h.guard)
}

// A process that nobody may kill is waited for: as long as it lives, the
// command is not gone.
func TestGuardDoesNotEndTheSessionWhileSomethingIsLeft(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can make a process that an ordinary user may not kill")
	}
	dir, err := os.MkdirTemp("", "setuid")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	listener, s := newListener(t), newLeaseServer(t)
	for _, path := range []string{dir, filepath.Dir(listener.path)} {
		if err := os.Chmod(path, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(listener.path, 0o777); err != nil {
		t.Fatal(err)
	}
	ordinary, root := filepath.Join(dir, "ordinary"), filepath.Join(dir, "root")
	for path, mode := range map[string]os.FileMode{ordinary: 0o755, root: 0o755 | os.ModeSetuid} {
		copyOfThis(t, path)
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	c := listener.command(t, "become-root", "join", "hold")
	c.Path = root
	h := launch(t, c, func(cmd *exec.Cmd) {
		s.withSession(cmd)
		cmd.Path, cmd.Dir = ordinary, dir
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	})
	h.ready(t)
	h.tell(t, "run")
	m := listener.wait(t, 1)[0]
	killAtOnce(t, h.cmd.Process.Pid)
	gone(t, h.cmd.Process.Pid)
	s.mustHaveHeardNothing(t)
	if !lives(m.pid) {
		t.Fatal("the process was killed, so this test shows nothing")
	}
	if err := syscall.Kill(m.pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	conn := s.asked(t)
	m.mustBeGone(t)
	s.answer(t, conn)
	gone(t, h.guard)
}

// copyOfThis copies this binary. Another process does it: a child that another
// test forks here meanwhile would have the copy open for writing, and a program
// that somebody may write to cannot be executed.
func copyOfThis(t *testing.T, path string) {
	t.Helper()
	if out, err := exec.Command("cp", executable(t), path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestNobodyEndsTheSessionWhenTheGuardIsKilled(t *testing.T) {
	listener, s := newListener(t), newLeaseServer(t)
	h := launch(t, listener.command(t, aTree...), s.withSession)
	h.ready(t)
	h.tell(t, "run")
	members := listener.wait(t, 4)
	killAtOnce(t, h.guard)
	waitEnd(t, members)
	if got := h.report(t); !strings.Contains(got, ErrGuardDied.Error()) {
		t.Errorf("highlander reported %q", got)
	}
	h.waitAllGone(t) // highlander ends by itself then
	s.mustHaveHeardNothing(t)
}

func TestGuardDoesNotEndTheSessionOfAFrozenHighlander(t *testing.T) {
	t.Parallel()
	listener, s := newListener(t), newLeaseServer(t)
	h := launch(t, listener.command(t, "join", "hold"), func(cmd *exec.Cmd) {
		s.withSession(cmd)
		withShortDeadline(cmd)
	})
	h.ready(t)
	h.tell(t, "run")
	members := listener.wait(t, 1)
	freeze(t, h.cmd.Process.Pid)
	waitEnd(t, members)
	s.mustHaveHeardNothing(t)
	if !lives(h.guard) {
		t.Error("the guard is gone")
	}
	killAtOnce(t, h.cmd.Process.Pid) // only now
	s.answer(t, s.asked(t))
	gone(t, h.guard)
}

func TestClosedGuardLeavesTheSessionToHighlander(t *testing.T) {
	s := newLeaseServer(t)
	g := startGuardWith(t, Options{Session: Session{Server: s.addr()}})
	defer g.life.Close()
	want(t, await(t, g.inBackground(t.Context(), newListener(t).command(t, "exit:3"))), 3, nil)
	g.Close()
	s.mustHaveHeardNothing(t)
}

func TestNextGuardEndsTheSession(t *testing.T) {
	listener, s := newListener(t), newLeaseServer(t)
	h := launch(t, listener.command(t, "join", "hold"), s.withSession)
	h.ready(t)
	h.tell(t, "keep")
	members := listener.wait(t, 1)
	killAtOnce(t, h.guard)
	waitEnd(t, members)
	members = listener.wait(t, 1)
	killAtOnce(t, h.cmd.Process.Pid)
	conn := s.asked(t)
	mustBeGone(t, members)
	s.answer(t, conn)
	h.waitAllGone(t)
}

func TestGuardTriesAgainToEndTheSession(t *testing.T) {
	s := newLeaseServer(t)
	h := launch(t, Command{}, s.withSession)
	h.ready(t)
	killAtOnce(t, h.cmd.Process.Pid)
	for range 3 {
		s.asked(t).Close()
	}
	s.answer(t, s.asked(t))
	gone(t, h.guard)
}

// portEnv has the address at which a highlander listens.
const portEnv = "HIGHLANDER_TEST_PORT"

func TestPortIsOpenUntilTheCommandIsGoneAfterTheDeathOfHighlander(t *testing.T) {
	listener, addr := newListener(t), net.JoinHostPort(suite.LoopbackIP(), "7946")
	h := launch(t, listener.command(t, "ignore-term", "fork", "fork-setsid", "join", "hold"), func(cmd *exec.Cmd) {
		cmd.Env = append(cmd.Env, portEnv+"="+addr)
	})
	h.ready(t)
	h.tell(t, "run")
	members := listener.wait(t, 4)
	killAtOnce(t, h.cmd.Process.Pid)
	for begin := time.Now(); ; runtime.Gosched() {
		conn, err := net.Dial("tcp", addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
		if err == nil { // else it was closed in between
			conn.Close()
		}
		if time.Since(begin) > suite.Timeout {
			t.Fatal("the port stays open")
		}
	}
	mustBeGone(t, members)
	h.waitAllGone(t)
}

// Accept must not block for the sake of those who only hold the port.
func TestListenerCanBeClosedBesideAGuard(t *testing.T) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(suite.LoopbackIP())})
	if err != nil {
		t.Fatal(err)
	}
	port, err := ln.File()
	if err != nil {
		t.Fatal(err)
	}
	g := startGuardWith(t, Options{Port: port})
	accepting := make(chan error)
	go func() {
		for range 2 {
			_, err := ln.Accept()
			accepting <- err
		}
	}()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := <-accepting; err != nil {
		t.Fatal(err)
	}
	ln.Close()
	if err := <-accepting; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept returned %v", err)
	}
	g.Close()
	if _, err := net.Dial("tcp", ln.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("the port of a closed guard: %v", err)
	}
}

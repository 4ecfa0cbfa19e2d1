package compat

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"
)

// condition is a circumstance of a stall that makes new connections slow or impossible, and so favours an
// existing connection.
type condition string

const (
	ordinary      condition = "ordinary"
	rotated       condition = "rotated"   // the password in the URL is no longer valid
	slowLogin     condition = "login"     // each login takes the stall's delay
	distant       condition = "distant"   // each round trip takes the stall's delay
	clientsQueue  condition = "queue"     // a PgBouncer in session mode is full, and other clients wait
	supavisorFull condition = "supavisor" // a pooler refuses each login
)

// stall is a hang that is too short to justify stopping a child.
type stall struct {
	length    time.Duration
	phase     time.Duration // delays the start of the stall, relative to the renewals
	condition condition
	delay     time.Duration
}

func drawStall(seed uint64) failOver {
	r := rand.New(rand.NewPCG(seed, 1))
	f := failOver{server: pick(r, "postgres", "mysql", "redis"), fault: stalls, stall: stall{
		length:    milliseconds(3000 + r.IntN(1501)),
		phase:     milliseconds(r.IntN(3000)),
		condition: pick(r, ordinary, rotated, rotated, slowLogin, slowLogin, distant, distant, clientsQueue, supavisorFull),
	}}
	switch f.stall.condition {
	case slowLogin:
		f.stall.delay = seconds(1 + r.IntN(2))
	case distant:
		if f.server, f.stall.delay = pick(r, "postgres", "mysql"), milliseconds(100); f.server == "mysql" {
			f.stall.delay = milliseconds(pick(r, 60, 100))
		}
	case clientsQueue, supavisorFull:
		f.server = "postgres"
	}
	return f
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (s stall) String() string {
	if s.delay > 0 {
		return fmt.Sprintf("%v,%s=%v", s.length, s.condition, s.delay)
	}
	return fmt.Sprintf("%v,%s", s.length, s.condition)
}

// usesTLS reports whether a login includes the round trips of a TLS handshake. The poolers do not offer TLS.
func (f failOver) usesTLS() bool {
	return f.fault == stalls && f.stall.condition != clientsQueue && f.stall.condition != supavisorFull
}

func (f failOver) needsOwnUser() bool { return f.fault == isFull || f.stall.condition == rotated }

// startStallFront sets up the condition of the stall, and returns the address for the nodes.
func (tr *trial) startStallFront() (addr string) {
	front := tr.startFrontProxy(tr.link.Addr())
	switch tr.stall.condition {
	case rotated:
		tr.prepare = tr.site.rotatePassword
	case slowLogin:
		tr.link.SetLoginTime(tr.stall.delay)
	case distant:
		tr.link.SetRoundTrip(tr.stall.delay)
	case clientsQueue:
		const poolSize = 12
		pooler := tr.startPgBouncer(tr.link.Addr(), "pool_mode = session", fmt.Sprint("default_pool_size = ", poolSize))
		front.Redirect(pooler.Addr)
		tr.prepare = func() { fillPooler(tr.t, pooler.URL(), poolSize) }
	case supavisorFull:
		tr.prepare = func() { front.Redirect(startFullSupavisor(tr.t)) }
	}
	return front.Addr()
}

// fillPooler starts other clients that occupy all free connections in the pool of a PgBouncer. It returns when
// enough further clients are queued to take every connection that a node might give up.
func fillPooler(t *testing.T, url string, poolSize int) {
	current.startBinary(t, current.buildProgram(t, "replicas"), "-url", url, "-occupy", fmt.Sprint(2*poolSize))
	eventually(t, "clients queue at PgBouncer", func() error {
		clients, err := output(".", "psql", "-XAt", strings.Replace(url, "/app?", "/pgbouncer?", 1), "-c", "show clients")
		if err == nil && strings.Count(clients, "|waiting|") < poolSize {
			return errors.New("too few clients wait")
		}
		return err
	})
}

// startFullSupavisor returns the address of a mock that answers each login as a full Supavisor does.
func startFullSupavisor(t *testing.T) (addr string) {
	const fields = "SFATAL\x00VFATAL\x00CXX000\x00MMax client connections reached\x00\x00"
	refusal := append(binary.BigEndian.AppendUint32([]byte("E"), uint32(4+len(fields))), fields...)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = client.Close() }()
				var size uint32 // the length of the startup message; closing with unread data would reset the connection
				if binary.Read(client, binary.BigEndian, &size) == nil {
					_, _ = io.CopyN(io.Discard, client, int64(size)-4)
					_, _ = client.Write(refusal)
				}
			}()
		}
	}()
	return listener.Addr().String()
}

package main

import (
	"io"
	"net"
	"testing"
)

// startEcho starts a server that sends back what it gets.
func startEcho(t *testing.T) (addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}()
		}
	}()
	return listener.Addr().String()
}

func TestRelayCountsTrafficAndRefusesDuringAnOutage(t *testing.T) {
	r, err := startRelay(startEcho(t))
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	ping := func() error {
		conn, err := net.Dial("tcp", r.addr)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		if _, err := conn.Write([]byte("ping")); err != nil {
			return err
		}
		_, err = io.ReadFull(conn, make([]byte, 4))
		return err
	}

	before := ping()
	resume := r.refuse()
	during := ping()
	if err := resume(); err != nil {
		t.Fatal(err)
	}
	if after := ping(); before != nil || during == nil || after != nil {
		t.Errorf("before the outage: %v; during it: %v; after it: %v", before, during, after)
	}
	if requests, bytes := r.requests.Load(), r.bytes.Load(); requests != 2 || bytes != 16 {
		t.Errorf("%d round trips and %d bytes, want 2 and 16", requests, bytes)
	}
}

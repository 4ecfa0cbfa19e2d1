package endpoint

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"highlander/internal/test/suite"
)

// UseResolver has this process resolve the names of endpoints, and ask no name server. Call it in
// TestMain.
func UseResolver() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go zone.serve(server)
		return client, nil
	}}
}

// ServeNames lets other processes resolve the names of endpoints until the test ends. It returns the TCP
// address of the name server.
func ServeNames(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	suite.Must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { zone.serve(conn) })
		}
	})
	return listener.Addr().String()
}

var zone = records{addrs: map[string]net.IP{}, lookups: map[string]int{}}

// records are the IPv4 addresses of the names.
type records struct {
	mu      sync.Mutex
	addrs   map[string]net.IP
	lookups map[string]int
}

func (r *records) set(name string, ip net.IP) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addrs[name] = ip
}

func (r *records) lookup(name string) net.IP {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lookups[name]++
	return r.addrs[name]
}

func (r *records) lookupsOf(name string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lookups[name]
}

// serve answers one query of Go's resolver, in the format of DNS over TCP (RFC 1035).
func (r *records) serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	var size uint16
	if binary.Read(conn, binary.BigEndian, &size) != nil {
		return
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}

	const headerSize, typeA = 12, 1
	var labels []string
	end := headerSize
	for n := int(query[end]); n > 0; n = int(query[end]) {
		labels = append(labels, string(query[end+1:end+1+n]))
		end += 1 + n
	}

	// The ID, the flags of an authoritative answer, and the question.
	reply := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[headerSize:end+5]...)
	if binary.BigEndian.Uint16(query[end+1:]) == typeA {
		if ip := r.lookup(strings.Join(labels, ".")); ip != nil {
			reply[7] = 1 // one answer: the name of the question, class IN, no TTL, four bytes
			reply = append(append(reply, 0xc0, headerSize, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4), ip...)
		}
	}
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...)) // the resolver may have given up
}

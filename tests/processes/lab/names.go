//go:build linux

package lab

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// Names is the name server of a lab. Every node reaches it on its own loopback.
// Its methods may be called concurrently.
type Names struct {
	DeadFirst bool // a name server that never answers stands before it in resolv.conf

	socks   []net.PacketConn
	serving sync.WaitGroup

	mu      sync.Mutex
	records map[string][]netip.Addr
	delay   time.Duration
	silent  bool
	asked   int
}

const (
	nameServer     = "127.0.0.53"
	deadNameServer = "127.0.0.54"
)

// Set replaces the addresses of a name. Without any, the name does not exist.
func (s *Names) Set(name string, addrs ...netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		s.records = map[string][]netip.Addr{}
	}
	s.records[name] = addrs
}

// Delay makes every answer take so long from now on.
func (s *Names) Delay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = d
}

// Silence makes it answer nothing from now on, or answer again.
func (s *Names) Silence(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent = on
}

// Asked returns how many look-ups there were: questions for an IPv4 address.
func (s *Names) Asked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked
}

// writeResolvConf writes the nodes' resolv.conf.
func (s *Names) writeResolvConf(path string) error {
	text := "nameserver " + nameServer + "\nsearch .\n"
	if s.DeadFirst {
		text = "nameserver " + deadNameServer + "\n" + text
	}
	return os.WriteFile(path, []byte(text), 0o644)
}

// serve answers in a namespace until close.
func (s *Names) serve(ns *namespace) error {
	for _, ip := range []string{nameServer, deadNameServer} {
		var sock net.PacketConn
		var err error
		ns.do(func() { sock, err = net.ListenPacket("udp4", ip+":53") })
		if err != nil {
			return fmt.Errorf("name server: %w", err)
		}
		s.socks = append(s.socks, sock)
		if ip == nameServer {
			s.serving.Go(func() { s.read(sock) })
		}
	}
	return nil
}

func (s *Names) close() {
	for _, sock := range s.socks {
		sock.Close()
	}
	s.serving.Wait()
}

func (s *Names) read(sock net.PacketConn) {
	buf := make([]byte, 1500)
	for {
		n, from, err := sock.ReadFrom(buf)
		if err != nil {
			return // it was closed
		}
		answer, delay, err := s.answer(buf[:n])
		if err != nil {
			panic(fmt.Sprintf("lab: name server: %v", err))
		}
		if answer != nil {
			// Who asked may be gone by then, and the socket closed.
			time.AfterFunc(delay, func() { _, _ = sock.WriteTo(answer, from) })
		}
	}
}

// answer returns the answer to a query, if it gets one, and how long that takes.
func (s *Names) answer(query []byte) ([]byte, time.Duration, error) {
	var msg dnsmessage.Message
	if err := msg.Unpack(query); err != nil {
		return nil, 0, err
	}
	if len(msg.Questions) != 1 {
		return nil, 0, fmt.Errorf("a query has %d questions, want 1", len(msg.Questions))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	question := msg.Questions[0]
	addrs := s.records[strings.TrimSuffix(question.Name.String(), ".")]
	msg.Response, msg.Authoritative, msg.Additionals = true, true, nil
	if len(addrs) == 0 {
		msg.RCode = dnsmessage.RCodeNameError
	}
	if question.Type == dnsmessage.TypeA {
		s.asked++
		for _, addr := range addrs {
			msg.Answers = append(msg.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
				Body:   &dnsmessage.AResource{A: addr.As4()},
			})
		}
	}
	if s.silent {
		return nil, 0, nil
	}
	answer, err := msg.Pack()
	return answer, s.delay, err
}

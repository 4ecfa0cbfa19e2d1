//go:build linux

package lab

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Link is what one direction between two nodes does to frames. The zero Link
// is a good one.
type Link struct {
	Cut    bool
	Refuse bool          // TCP segments are refused, and so are those of open connections
	Loss   float64       // share of frames that vanish
	Delay  time.Duration // of every frame ...
	Jitter time.Duration // ... and up to so much more, so that they overtake each other
	MTU    int           // if set, longer packets vanish
	NoTCP  bool          // TCP segments vanish

	// LaterPorts limits all of that to TCP and UDP for the shared ports after the first, as a
	// firewall would. Refuse then drops UDP.
	LaterPorts bool
}

// forFrame returns what the link does to one frame.
func (l Link) forFrame(frame []byte) Link {
	if !l.LaterPorts {
		return l
	}
	port, isUDP := destinationPort(frame)
	if port <= firstPort || port >= firstPort+sharedPorts {
		return Link{}
	}
	l.Cut = l.Cut || (l.Refuse && isUDP)
	return l
}

// filters reports whether the link drops a frame because of the frame's length or protocol.
func (l Link) filters(frame []byte) bool {
	_, isTCP := parseSegment(frame)
	return (l.NoTCP && isTCP) || (l.MTU > 0 && len(frame)-headerLen > l.MTU)
}

// with combines two links, and takes the worse value of each fault. It ignores LaterPorts, MTU and NoTCP, so
// neither link may set them.
func (l Link) with(m Link) Link {
	return Link{Cut: l.Cut || m.Cut, Refuse: l.Refuse || m.Refuse, Loss: max(l.Loss, m.Loss), Delay: max(l.Delay, m.Delay), Jitter: max(l.Jitter, m.Jitter)}
}

// Switch moves frames between the nodes' TAP devices. Its methods may be called
// concurrently.
type Switch struct {
	ports   []*os.File
	readers sync.WaitGroup
	closing atomic.Bool
	frames  atomic.Int64 // carried

	mu     sync.Mutex
	random *rand.Rand
	links  [][]Link       // from, to
	addrs  []hardwareAddr // of the ports, as learned from what they sent
	dials  int            // connections that were asked for
	open   map[connection]sent

	accepted map[handshake]acceptance
}

// handshake identifies the answer to a dial. A retransmission has the same sequence number, and a later
// connection between the same ports has another.
type handshake struct {
	connection connection
	sequence   [4]byte
}

// acceptance is a connection that was accepted, between two ports of the switch.
type acceptance struct {
	at               time.Duration
	dialer, listener int
}

// sent is the last segment of a connection in one direction.
type sent struct {
	from, to int
	segment
}

// headerLen is the length of an Ethernet header, which begins with the address
// of the destination and that of the source.
const headerLen = 14

// hardwareAddr is an Ethernet address.
type hardwareAddr [6]byte

// newSwitch starts a switch between TAP devices.
func newSwitch(seed uint64, taps []*os.File) *Switch {
	s := &Switch{ports: taps, random: rand.New(rand.NewPCG(seed, 0)), addrs: make([]hardwareAddr, len(taps)), open: map[connection]sent{}}
	s.accepted = map[handshake]acceptance{}
	for range taps {
		s.links = append(s.links, make([]Link, len(taps)))
	}
	for from, tap := range taps {
		s.readers.Go(func() { s.read(from, tap) })
	}
	return s
}

// Set replaces all links: link says what the one between two nodes is like.
func (s *Switch) Set(link func(from, to int) Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for from := range s.links {
		for to := range s.links[from] {
			s.links[from][to] = link(from, to)
		}
	}
	for _, last := range s.open {
		if s.links[last.from][last.to].forFrame(last.frame).Refuse {
			s.refuse(last.from, last.segment)
		}
	}
}

// Dials returns how often a node has asked another one for a connection.
func (s *Switch) Dials() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dials
}

// acceptances returns the connections that were accepted so far, in any order.
func (s *Switch) acceptances() []acceptance {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.accepted))
}

// note counts dials and their answers, and keeps the last segment of each open connection. The caller
// has the lock.
func (s *Switch) note(from, to int, seg segment) {
	if seg.dials() {
		s.dials++
	}
	if seg.accepts() {
		h := handshake{seg.connection(), [4]byte(seg.tcp[4:])}
		if _, isRepeated := s.accepted[h]; !isRepeated {
			s.accepted[h] = acceptance{at: now(), dialer: to, listener: from}
		}
	}
	if seg.has(flagFIN | flagRST) {
		delete(s.open, seg.connection())
	} else if seg.has(flagACK) {
		copied, _ := parseSegment(bytes.Clone(seg.frame[:min(len(seg.frame), headersLen)]))
		s.open[seg.connection()] = sent{from, to, copied}
	}
}

// refuse answers a segment with a reset.
func (s *Switch) refuse(from int, seg segment) {
	if !seg.has(flagRST) {
		_, _ = s.ports[from].Write(seg.refusal())
	}
}

// Frames returns how many frames were carried.
func (s *Switch) Frames() int64 { return s.frames.Load() }

// close ends the switch; the devices vanish. Frames under way are lost.
func (s *Switch) close() {
	s.closing.Store(true)
	for _, tap := range s.ports {
		tap.Close()
	}
	s.readers.Wait()
}

// switchNiceness puts the switch ahead of the nodes, as a kernel's network is. Otherwise frames
// queue up for seconds on a busy machine, which is a fault that no record shows.
const switchNiceness = -15

// readFrame returns the length of the next frame, or zero if none comes soon. It waits in the calling
// thread, since Go's poller runs at the ordinary priority.
func readFrame(tap *os.File, frame []byte) (int, error) {
	const waitMillis = 100
	raw, err := tap.SyscallConn()
	if err != nil {
		return 0, err
	}
	var ready int
	err = raw.Control(func(fd uintptr) {
		ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, waitMillis) // a signal may interrupt it
	})
	if err != nil || ready <= 0 {
		return 0, err
	}
	return tap.Read(frame)
}

func (s *Switch) read(from int, tap *os.File) {
	runtime.LockOSThread() // the thread ends with this goroutine

	// Without the right to do this, the switch is only slower.
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), switchNiceness)

	frame := make([]byte, 2048)
	for {
		n, err := readFrame(tap, frame)
		if s.closing.Load() {
			return
		}
		if err != nil {
			panic(fmt.Sprintf("lab: the device of node %d: %v", from, err))
		}
		if n < headerLen {
			continue
		}
		for _, to := range s.route(from, hardwareAddr(frame[:6]), hardwareAddr(frame[6:12])) {
			s.carry(from, to, frame[:n])
		}
	}
}

// route returns the ports for a frame: all others, if it is for all or for
// somebody who has not sent anything yet.
func (s *Switch) route(from int, dst, src hardwareAddr) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addrs[from] = src
	if to := slices.Index(s.addrs, dst); to >= 0 && to != from {
		return []int{to}
	}
	var all []int
	for to := range s.ports {
		if to != from {
			all = append(all, to)
		}
	}
	return all
}

// carry delivers, delays, loses or refuses a frame, as its link says.
func (s *Switch) carry(from, to int, frame []byte) {
	s.mu.Lock()
	link := s.links[from][to].forFrame(frame)
	seg, isTCP := parseSegment(frame)
	if isTCP {
		s.note(from, to, seg)
	}
	lost := link.Cut || link.filters(frame) || link.Loss > 0 && s.random.Float64() < link.Loss
	delay := link.Delay
	if link.Jitter > 0 {
		delay += time.Duration(s.random.Int64N(int64(link.Jitter)))
	}
	s.mu.Unlock()
	if lost {
		return
	}
	if isTCP && link.Refuse {
		s.refuse(from, seg)
		return
	}
	s.frames.Add(1)
	if delay == 0 {
		s.deliver(from, to, frame)
		return
	}
	late := bytes.Clone(frame)
	time.AfterFunc(delay, func() { s.deliver(from, to, late) })
}

// deliver hands a frame to its destination, unless the cable was cut while it
// was under way.
func (s *Switch) deliver(from, to int, frame []byte) {
	s.mu.Lock()
	cut := s.links[from][to].forFrame(frame).Cut
	s.mu.Unlock()
	if !cut {
		// What the kernel does not take is lost, as on any cable.
		_, _ = s.ports[to].Write(frame)
	}
}

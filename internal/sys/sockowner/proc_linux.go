package sockowner

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// proc has the tables of sockets: see proc_net(5).
type proc map[lane]*tables

// lane is a kind of request. A host may have so many connections that reading their table takes a second, and the
// requests by which nodes see that others are alive must not wait for that.
type lane int

const (
	packets     lane = iota
	oneListener      // Linux lists the listeners first, so the reading ends early
	connections      // and surveys of listeners, most of which do not exist
)

func laneOf(sockets []socket) lane {
	switch {
	case sockets[0].protocol == syscall.IPPROTO_UDP:
		return packets
	case len(sockets) == 1 && !sockets[0].remote.IsValid():
		return oneListener
	}
	return connections
}

// tables are the open tables of one lane.
type tables struct {
	reading sync.Mutex
	files   []*os.File      // IPv4 before IPv6
	buffer  [256 << 10]byte // large, because system calls are slow under gVisor

	queuing sync.Mutex
	next    *batch // nil if no request waits
}

// batch has the requests that share one reading of the tables. A reading for each request would not keep up when
// many nodes start at once: their connections also make the tables longer.
type batch struct {
	sockets []socket
	read    func() (map[socket]int, error) // only the first call reads
}

func openProc() (source, error) {
	p := proc{}
	for l, name := range map[lane]string{packets: "udp", oneListener: "tcp", connections: "tcp"} {
		p[l] = &tables{}
		for _, family := range []string{"", "6"} {
			switch file, err := os.Open("/proc/self/net/" + name + family); { // systemd's ProcSubset=pid hides /proc/net
			case err == nil:
				p[l].files = append(p[l].files, file)
			case family == "" || !errors.Is(err, fs.ErrNotExist): // a host may lack IPv6
				p.close()
				return nil, errors.Unwrap(err) // without the path
			}
		}
	}
	return p, nil
}

func (p proc) close() {
	for _, t := range p {
		for _, file := range t.files {
			_ = file.Close() // it was only read
		}
	}
}

func (p proc) owners(sockets []socket) (map[socket]int, error) {
	return p[laneOf(sockets)].enqueue(sockets).read()
}

// enqueue adds sockets to a batch whose reading has not begun.
func (t *tables) enqueue(sockets []socket) *batch {
	t.queuing.Lock()
	defer t.queuing.Unlock()
	if t.next == nil {
		t.next = &batch{read: sync.OnceValues(t.readNext)}
	}
	for _, s := range sockets {
		if !slices.Contains(t.next.sockets, s) {
			t.next.sockets = append(t.next.sockets, s)
		}
	}
	return t.next
}

// readNext returns the owners for the waiting batch. It looks twice for a missing socket: Linux lists a table page by
// page, and may skip a row if another socket closes between two pages.
func (t *tables) readNext() (map[socket]int, error) {
	t.reading.Lock()
	defer t.reading.Unlock()
	t.queuing.Lock()
	sockets := t.next.sockets
	t.next = nil
	t.queuing.Unlock()

	owners := map[socket]int{}
	for _, file := range slices.Repeat(t.files, 2) {
		if len(owners) == len(sockets) {
			break
		}
		lines := bufio.NewScanner(file)
		lines.Buffer(t.buffer[:], len(t.buffer))
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
		if err := findOwners(lines, sockets, owners); err != nil {
			return nil, err
		}
	}
	return owners, nil
}

// findOwners adds the missing owners of sockets from the lines of a table. It stops reading when none is missing.
func findOwners(lines *bufio.Scanner, sockets []socket, owners map[socket]int) error {
	for len(owners) < len(sockets) && lines.Scan() {
		r, isOpen := parseRow(lines.Text())
		if !isOpen {
			continue
		}
		for _, s := range sockets {
			if !r.matches(s) {
				continue
			}
			if _, isKnown := owners[s]; !isKnown {
				owners[s] = r.uid
			}
		}
	}
	return lines.Err()
}

// row is a socket in a table.
type row struct {
	local, remote netip.AddrPort
	isListener    bool
	uid           int
}

// parseRow returns the socket in a line, if a process has it open. A closed socket has no inode, and
// seems to belong to root.
func parseRow(line string) (_ row, isOpen bool) {
	const localAt, remoteAt, stateAt, uidAt, inodeAt = 1, 2, 3, 7, 9
	fields := strings.Fields(line)
	if len(fields) <= inodeAt || fields[inodeAt] == "0" {
		return row{}, false
	}
	uid, err := strconv.Atoi(fields[uidAt]) // it fails for the heading
	return row{parseAddr(fields[localAt]), parseAddr(fields[remoteAt]), fields[stateAt] == "0A", uid}, err == nil
}

// parseAddr parses an address such as 0100007F:1F0A, whose IP consists of 32-bit words in the host's byte order.
// It returns an invalid address for any other text.
func parseAddr(text string) netip.AddrPort {
	ipText, portText, _ := strings.Cut(text, ":")
	words, ipErr := hex.DecodeString(ipText)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	if ipErr != nil || portErr != nil || len(words)%4 != 0 {
		return netip.AddrPort{}
	}
	for word := range slices.Chunk(words, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	ip, _ := netip.AddrFromSlice(words)
	return netip.AddrPortFrom(ip.Unmap(), uint16(port))
}

func (r row) matches(s socket) bool {
	if r.local.Port() != s.local.Port() {
		return false
	}
	ip := s.local.Addr().Unmap()
	hasAllIPs := r.local.Addr() == netip.IPv6Unspecified() || r.local.Addr() == netip.IPv4Unspecified() && ip.Is4()
	hasIP := r.local.Addr() == ip || hasAllIPs
	hasRemote := r.remote == netip.AddrPortFrom(s.remote.Addr().Unmap(), s.remote.Port())
	switch {
	case s.protocol == syscall.IPPROTO_UDP:
		return hasIP && (hasRemote || r.remote.Port() == 0)
	case s.remote.IsValid():
		return r.local.Addr() == ip && hasRemote
	}
	return hasIP && r.isListener
}

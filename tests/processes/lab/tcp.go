//go:build linux

package lab

import (
	"bytes"
	"encoding/binary"
)

// The headers of a TCP segment in a frame, without options.
const (
	ipLen  = 20
	tcpLen = 20

	headersLen = headerLen + 60 + tcpLen // at most, with the options of IP
)

const (
	flagFIN = 1 << iota
	flagSYN
	flagRST
	_
	flagACK
)

// segment is a frame that carries TCP over IPv4.
type segment struct{ frame, ip, tcp []byte }

func parseSegment(frame []byte) (s segment, ok bool) {
	if len(frame) < headerLen+ipLen+tcpLen || binary.BigEndian.Uint16(frame[12:]) != 0x0800 {
		return s, false
	}
	ip := frame[headerLen:]
	length := int(ip[0]&15) * 4
	if ip[9] != 6 || len(ip) < length+tcpLen {
		return s, false
	}
	return segment{frame, ip, ip[length:]}, true
}

// destinationPort returns the port for which a frame carries TCP or UDP over IPv4, or zero.
func destinationPort(frame []byte) (port int, isUDP bool) {
	const tcp, udp = 6, 17
	if len(frame) < headerLen+ipLen || binary.BigEndian.Uint16(frame[12:]) != 0x0800 {
		return 0, false
	}
	ip := frame[headerLen:]
	length, protocol := int(ip[0]&15)*4, ip[9]
	if (protocol != tcp && protocol != udp) || len(ip) < length+4 {
		return 0, false
	}
	return int(binary.BigEndian.Uint16(ip[length+2:])), protocol == udp
}

func (s segment) has(flag byte) bool { return s.tcp[13]&flag != 0 }

// dials says that the segment asks for a connection.
func (s segment) dials() bool { return s.has(flagSYN) && !s.has(flagACK) }

// accepts says that the segment answers a dial.
func (s segment) accepts() bool { return s.has(flagSYN) && s.has(flagACK) }

// connection is two addresses and two ports, as its segments in one direction
// have them.
type connection [12]byte

func (s segment) connection() connection {
	return connection(append(bytes.Clone(s.ip[12:20]), s.tcp[:4]...))
}

// refusal returns the frame with which a host refuses the segment: a RST that the
// sender accepts.
func (s segment) refusal() []byte {
	frame := make([]byte, headerLen+ipLen+tcpLen)
	copy(frame, s.frame[6:12])
	copy(frame[6:], s.frame[:6])
	copy(frame[12:], s.frame[12:14])
	ip, tcp := frame[headerLen:], frame[headerLen+ipLen:]
	ip[0], ip[8], ip[9] = 0x45, 64, 6 // version and length, hops, TCP
	binary.BigEndian.PutUint16(ip[2:], ipLen+tcpLen)
	copy(ip[12:], s.ip[16:20])
	copy(ip[16:], s.ip[12:16])
	binary.BigEndian.PutUint16(ip[10:], checksum(0, ip[:ipLen]))

	copy(tcp, s.tcp[2:4])
	copy(tcp[2:], s.tcp[:2])
	tcp[12] = tcpLen / 4 << 4
	if s.has(flagACK) {
		tcp[13] = flagRST
		copy(tcp[4:], s.tcp[8:12])
	} else {
		tcp[13] = flagRST | flagACK
		binary.BigEndian.PutUint32(tcp[8:], binary.BigEndian.Uint32(s.tcp[4:])+1)
	}
	binary.BigEndian.PutUint16(tcp[16:], checksum(6+tcpLen, ip[12:])) // with the addresses, the protocol and the length
	return frame
}

// checksum is that of IP and TCP.
func checksum(sum uint32, data []byte) uint16 {
	for ; len(data) > 1; data = data[2:] {
		sum += uint32(binary.BigEndian.Uint16(data))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

package gossip

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
)

// portWithin is how long Listen waits for a port that is in use. After a node was killed,
// its guard process keeps the port open until all processes of the command have ended.
const portWithin = 2 * time.Second

// Listen opens a port. bind is like Config.Bind; if it is empty, Listen takes the first free
// port of 127.0.0.1:7946-7977.
func Listen(bind string) (*Port, error) {
	if bind != "" {
		return listen(bind, portWithin)
	}
	for _, addr := range loopbackPorts() {
		p, err := listen(addr, 0)
		if !isErrno(err, syscall.EADDRINUSE, 10048) {
			return p, err
		}
	}
	return nil, fmt.Errorf("gossip: the ports 127.0.0.1:%d to %d are all in use", DefaultPort, lastLoopbackPort)
}

// listen opens a port. If the port is in use, it tries again for the time within.
func listen(bind string, within time.Duration) (*Port, error) {
	addr, err := parseIPPort(bind)
	if err != nil {
		return nil, fmt.Errorf("gossip: bind address %q: %w", bind, err)
	}
	// While a check waits for a slow node, keep-alives show that its machine is still there.
	dialer := &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 2}}
	p := &Port{Dial: dialer.DialContext}
	p.Send = p.send
	err = p.bind(addr)
	for begin := time.Now(); isErrno(err, syscall.EADDRINUSE, 10048) && time.Since(begin) < within; err = p.bind(addr) {
		time.Sleep(10 * time.Millisecond)
	}
	if err != nil {
		var reason *os.SyscallError
		if errors.As(err, &reason) {
			err = reason.Err
		}
		return nil, fmt.Errorf("gossip: cannot listen on address %s: %w", bind, err)
	}
	return p, nil
}

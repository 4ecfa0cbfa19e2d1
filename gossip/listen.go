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
func Listen(bind string) (*Port, error) { return Config{Bind: bind}.Listen() }

// Listen opens the port that [Join] would open for cfg.Bind and cfg.Ports, without joining a
// cluster. To join with that port later, put the result into [Config.Port]. If no port is free,
// Listen retries for 2 seconds before it returns an error.
func (cfg Config) Listen() (*Port, error) {
	if err := cfg.checkPorts(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	addrs := cfg.portRange(cfg.Bind)
	if cfg.Bind == "" {
		addrs = loopbackPorts()
	}

	p, err := listenOnFirstFree(addrs)
	for begin := time.Now(); isInUse(err) && time.Since(begin) < portWithin; p, err = listenOnFirstFree(addrs) {
		time.Sleep(10 * time.Millisecond)
	}
	switch {
	case !isInUse(err):
		return p, err
	case cfg.Bind == "":
		return nil, fmt.Errorf("gossip: the ports 127.0.0.1:%d to %d are all in use", DefaultPort, lastLoopbackPort)
	case cfg.sharesPorts():
		return nil, fmt.Errorf("%w, as are all others from port %d; set ports to more than %d on every host", err, portOf(cfg.Bind), cfg.Ports)
	}
	return nil, fmt.Errorf("%w; to let several processes of a host share the URL, add ports=8 to it on every host", err)
}

func isInUse(err error) bool { return isErrno(err, syscall.EADDRINUSE, 10048) }

func listenOnFirstFree(addrs []string) (p *Port, err error) {
	for _, addr := range addrs {
		if p, err = listen(addr); !isInUse(err) {
			break
		}
	}
	return p, err
}

func listen(bind string) (*Port, error) {
	addr, err := parseIPPort(bind)
	if err != nil {
		return nil, fmt.Errorf("gossip: bind address %q: %w", bind, err)
	}
	// While a check waits for a slow node, keep-alives show that its machine is still there.
	dialer := &net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 2}}
	p := &Port{Dial: dialer.DialContext}
	p.Send = p.send
	if err := p.bind(addr); err != nil {
		if reason, ok := errors.AsType[*os.SyscallError](err); ok {
			err = reason.Err
		}
		return nil, fmt.Errorf("gossip: cannot listen on address %s: %w", bind, err)
	}
	return p, nil
}

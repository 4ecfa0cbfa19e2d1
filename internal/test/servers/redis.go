package servers

import (
	"math"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// Redis is a redis-server with an append-only file.
type Redis struct {
	*Process
	Addr string // host:port
}

// IsRedis6 reports whether HIGHLANDER_TEST_RELEASE asks for Redis 6.
func IsRedis6() bool { return strings.HasPrefix(wantedRelease("redis"), "6.") }

// StartRedis starts a server, with more arguments if there are any. What is written survives a
// crash of the server, but not one of the machine, unless there is "--appendfsync", "always".
func StartRedis(args ...string) (*Redis, error) {
	s := &Redis{Addr: FreeRedisAddr()}
	host, port, _ := net.SplitHostPort(s.Addr)
	var err error
	s.Process, err = Start("redis", func(p *Process) (*exec.Cmd, error) {
		return exec.Command("redis-server", append([]string{"--bind", host, "--port", port, "--unixsocket", p.File("socket"),
			"--dir", p.File(""), "--appendonly", "yes", "--appendfsync", "no", "--save", ""}, args...)...), nil
	}, logSays("Ready to accept connections"))
	if err != nil {
		return nil, err
	}
	return s, nil
}

// FreeRedisAddr is FreeAddr with room for the bus of a Redis Cluster, whose port is 10000 higher.
func FreeRedisAddr() string {
	for {
		if addr := FreeAddr(); netip.MustParseAddrPort(addr).Port() <= math.MaxUint16-10000 {
			return addr
		}
	}
}

// Socket returns the path of the server's unix socket.
func (s *Redis) Socket() string { return s.File("socket") }

// URL returns the cluster URL that package highlander/redis opens.
func (s *Redis) URL() string { return "redis://" + s.Addr }

// StartRedisSentinel starts a Sentinel with the lines of a configuration file.
func StartRedisSentinel(config ...string) (*Redis, error) {
	return StartRedisSentinelAt(FreeAddr(), config...)
}

// StartRedisSentinelAt is StartRedisSentinel at a given address. The configuration may replace its port by
// a tls-port.
func StartRedisSentinelAt(addr string, config ...string) (*Redis, error) {
	s := &Redis{Addr: addr}
	host, port, _ := net.SplitHostPort(s.Addr)
	var err error
	s.Process, err = Start("sentinel", func(p *Process) (*exec.Cmd, error) {
		file := p.File("sentinel.conf")
		if _, err := os.Stat(file); err != nil { // after the first start, the Sentinel keeps its state there
			if err := os.WriteFile(file, []byte(strings.Join(slices.Concat([]string{"port " + port}, config, []string{"sentinel announce-ip " + host, ""}), "\n")), 0o600); err != nil {
				return nil, err
			}
		}
		return exec.Command("redis-server", file, "--sentinel", "--bind", host, "--unixsocket", p.File("socket"), "--dir", p.File("")), nil
	}, logSays("Sentinel ID is"))
	if err != nil {
		return nil, err
	}
	return s, nil
}

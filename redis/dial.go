package redis

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"

	"github.com/redis/go-redis/v9"

	"highlander/internal/connect/redial"
	"highlander/internal/connect/smallfile"
)

// credentials are a user, and a password or the path of a file that has it. All may be empty.
type credentials struct{ user, password, passwordFile string }

// read returns the user and the password for a new connection.
func (c credentials) read(context.Context) (user, password string, err error) {
	if c.passwordFile == "" {
		return c.user, c.password, nil
	}
	password, err = smallfile.Password(c.passwordFile)
	return c.user, password, err
}

// options returns the settings of a client for a server.
func (c *config) options(addr string, login credentials) *redis.Options {
	o := c.client
	o.Addr = addr
	if !slices.Contains(c.hosts, addr) {
		o.Network = "tcp" // a Sentinel may be reached by a socket, but announces an address
	}
	o.CredentialsProviderContext, o.Dialer = login.read, c.dial
	return &o
}

// dial makes a connection, with the present content of the files for TLS.
func (c *config) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if limit := c.client.DialTimeout; limit > 0 { // go-redis does not apply it to subscriptions
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	if c.tls == nil {
		return redial.Dial(ctx, network, addr)
	}
	settings, err := c.tls.Config()
	if err != nil {
		return nil, err
	}
	// Servers mostly announce IP addresses, and certificates mostly have names. For an
	// address, the name of the first host stays, as it does in go-redis.
	if host, _, _ := net.SplitHostPort(addr); !isIP(host) || isIP(settings.ServerName) {
		settings.ServerName = host
	}

	conn, err := redial.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	secured := tls.Client(conn, settings)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the error of the handshake says more
		return nil, err
	}
	return secured, nil
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

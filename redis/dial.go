package redis

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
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

// newClient returns a client that reports the refusal of a full server.
func newClient(o *redis.Options) *redis.Client {
	client := redis.NewClient(o)
	client.AddHook(fullHook{})
	return client
}

// fullHook makes the refusal of a full server end a login. go-redis takes any redis.Error after HELLO
// for an old server, tries AUTH, and then reports only that the connection is closed.
type fullHook struct{}

func (fullHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (fullHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (fullHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if isFull(err) {
			return errors.New(err.Error())
		}
		return err
	}
}

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// closingWith returns a dialer whose connections are closed when life ends, which interrupts a running
// request. Closing the client would also interrupt the request, but go-redis would then log a line.
func closingWith(life context.Context, dial dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err == nil {
			context.AfterFunc(life, func() { _ = conn.Close() })
		}
		return conn, err
	}
}

// dialReport is called when an address has accepted a connection, and again after the TLS handshake.
type dialReport func(net.Conn, redial.Lookup)

type dialReportKey struct{}

func withDialReport(ctx context.Context, report dialReport) context.Context {
	return context.WithValue(ctx, dialReportKey{}, report)
}

func reportDial(ctx context.Context, conn net.Conn, addr string) {
	if report, ok := ctx.Value(dialReportKey{}).(dialReport); ok {
		report(conn, redial.LookupOf(addr))
	}
}

var errHandshake = errors.New("TLS handshake")

// dialPlain makes a connection without TLS.
func (c *config) dialPlain(ctx context.Context, network, addr string) (net.Conn, error) {
	if limit := c.client.DialTimeout; limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	conn, err := redial.Dial(ctx, network, addr)
	if err == nil {
		reportDial(ctx, conn, addr)
	}
	return conn, err
}

// dial makes a connection, with TLS if the URL asks for it.
func (c *config) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	switch {
	case c.tls == nil:
		return c.dialPlain(ctx, network, addr)
	case isIP(host):
		// Certificates mostly have names, so first try the first host of the URL, as go-redis does.
		if first, _, _ := net.SplitHostPort(c.hosts[0]); !isIP(first) {
			host = first
		}
	case slices.Contains(c.hosts, addr):
		return c.dialTLS(ctx, network, addr, host)
	}
	return redial.ConnectAnnounced(&c.certNames, addr, c.hosts, func(serverName string) (net.Conn, error) {
		return c.dialTLS(ctx, network, addr, cmp.Or(serverName, host))
	})
}

// dialTLS makes a connection with the present content of the files for TLS.
func (c *config) dialTLS(ctx context.Context, network, addr, serverName string) (net.Conn, error) {
	settings, err := c.tls.Config()
	if err != nil {
		return nil, err
	}
	settings.ServerName = serverName
	certificate := settings.GetClientCertificate
	settings.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c.wasAskedForCert.Store(true)
		if certificate == nil {
			return new(tls.Certificate), nil
		}
		return certificate(request)
	}

	conn, err := c.dialPlain(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	secured := tls.Client(conn, settings)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the error of the handshake says more
		return nil, fmt.Errorf("%w: %w", errHandshake, err)
	}
	reportDial(ctx, conn, addr)
	return secured, nil
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

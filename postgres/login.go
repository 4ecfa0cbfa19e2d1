package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"highlander/internal/connect/redial"
)

// A step of a login that takes longer than its patience goes on, and a second login begins beside it.
const (
	// firstReplyPatience applies until the server first replies. It is short, because a proxy may accept a
	// connection although it has no server behind it.
	firstReplyPatience = 2*time.Second - redial.Prompt

	// authenticationPatience applies once the server has begun to authenticate. It is long, because a delay
	// then means only that the server is slow.
	authenticationPatience = 15 * time.Second

	// statementPatience is for a pooler that sends the first statement to a server that is gone. Such a
	// pooler authenticates at once. A server that is overloaded does not, and a second login would only
	// add to its load, so the patience is at least slowLoginFactor times as long as the login has taken.
	statementPatience = time.Second
	slowLoginFactor   = 10
)

var errNoCancel = errors.New("a statement is not cancelled")

// connecting is the key that marks the context of a new connection.
type connecting struct{}

// connectToHost connects to one host, and follows its name if that moves.
func (c *connector) connectToHost(ctx context.Context, host *pgx.ConnConfig, onQueued func()) (*pgxConn, error) {
	var running sync.WaitGroup
	defer running.Wait()
	return redial.HedgeLogin(ctx, &running, func(ctx context.Context, progress *redial.Progress) (*pgxConn, error) {
		return c.login(ctx, host.Copy(), progress, onQueued)
	}, (*pgxConn).close)
}

// login is one attempt of connectToHost. It changes config.
func (c *connector) login(ctx context.Context, config *pgx.ConnConfig, progress *redial.Progress, onQueued func()) (_ *pgxConn, err error) {
	conn := &pgxConn{ttl: c.ttl}
	adjust(config)
	reportProgress(config, progress, onQueued)
	config.OnNotification = conn.receive

	var socket net.Conn
	defer func() {
		if err != nil && socket != nil {
			_ = socket.Close() // pgx leaves it open in a panic
		}
	}()
	defer recoverFIPS(&err, "set the user's password again with password_encryption = scram-sha-256")

	// pgx dials again to cancel a statement whose context has ended, which conn.exec must not do. It
	// uses a context of its own for that.
	dial := config.DialFunc
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if ctx.Value(connecting{}) == nil {
			return nil, errNoCancel
		}
		ctx, cancel := context.WithTimeout(ctx, redial.Limit)
		defer cancel()
		dialed, err := dial(ctx, network, addr)
		if err == nil {
			socket = dialed
		}
		return dialed, err
	}
	if conn.Conn, err = pgx.ConnectConfig(context.WithValue(ctx, connecting{}, true), config); err != nil {
		return nil, err
	}

	if err := c.setUp(ctx, conn); err != nil {
		conn.close()
		return nil, err
	}
	return conn, nil
}

// reportProgress has pgx report the steps of a login to one host. For onQueued, see [redial.Progress.Admitted].
func reportProgress(config *pgx.ConnConfig, progress *redial.Progress, onQueued func()) {
	var connectedAt time.Time
	var reportConnected func(patience time.Duration)
	name, lookup, dial, validate := config.Host, config.LookupFunc, config.DialFunc, config.ValidateConnect

	// If a name has several addresses, each attempt begins with another: the first may be silent.
	config.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		addrs, err := lookup(ctx, host)
		if len(addrs) == 0 {
			return nil, err
		}
		first := progress.Attempt % len(addrs)
		return slices.Concat(addrs[first:], addrs[:first]), err
	}

	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		var lookupAgain redial.Lookup
		if network != "unix" {
			lookupAgain = func(ctx context.Context) ([]string, error) { return lookup(ctx, name) }
		}
		progress.Dialing()
		conn, err := dial(ctx, network, addr)
		if err == nil {
			connectedAt = time.Now()
			reportConnected = func(patience time.Duration) { progress.Connected(addr, lookupAgain, patience) }
			reportConnected(firstReplyPatience)
		}
		return conn, err
	}

	// Agreeing to TLS counts as the server's first reply, because the TLS handshake is slow on an overloaded
	// server.
	afterConnect := config.AfterNetConnect
	config.AfterNetConnect = func(ctx context.Context, c *pgconn.Config, conn net.Conn) (net.Conn, error) {
		if _, isTLS := conn.(*tls.Conn); isTLS && c.SSLNegotiation != "direct" {
			reportConnected(authenticationPatience)
		}
		if afterConnect == nil {
			return conn, nil
		}
		return afterConnect(ctx, c, conn)
	}

	build := config.BuildFrontend
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		return build(firstAnswer{r, sync.OnceFunc(func() { reportConnected(authenticationPatience) })}, w)
	}

	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		progress.Admitted(max(statementPatience, slowLoginFactor*time.Since(connectedAt)), onQueued)
		return validate(ctx, conn)
	}
}

// firstAnswer reports when the server has sent something.
type firstAnswer struct {
	io.Reader
	report func()
}

func (r firstAnswer) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.report()
	}
	return n, err
}

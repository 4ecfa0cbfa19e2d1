package mysql

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"highlander/internal/base/retry"
	"highlander/internal/connect/smallfile"
	"highlander/internal/hooks"
	"highlander/internal/stores/sqlstore"
)

const (
	// maxLoginTimeout limits the timeout of a login, unless the TTL is longer.
	maxLoginTimeout = time.Minute

	// maxDeniedPause and maxHandshakePause limit the pause after a login that the server has
	// denied, and after one that has failed in the handshake.
	maxDeniedPause    = 30 * time.Second
	maxHandshakePause = 5 * time.Minute

	// filesInterval is how often a pause checks whether the credentials have been replaced.
	filesInterval = 500 * time.Millisecond

	// offerTime is how long the result of a login waits for a caller.
	offerTime = 50 * time.Millisecond
)

// errHandshake marks a failed login that is known to have ended in the TLS handshake.
var errHandshake = errors.New("the login has failed after the start of TLS: check cert-file and key-file")

// logins gets connections for one node, one at a time.
//
// The server counts handshakes that fail or are abandoned, and at max_connect_errors it blocks the
// host, application included. Denied logins fill its error log and can lock the account. So a login
// continues when its caller gives up, each timeout doubles the next one, and a failure that a retry
// is unlikely to fix is followed by a growing pause. New credentials end it.
type logins struct {
	connect      func(context.Context) (*sql.Conn, error)
	firstTimeout func(ttl time.Duration) time.Duration
	ttl          time.Duration
	files        []string // paths of the credentials that connect reads; set before run

	requests chan context.Context // of the callers, for their values
	results  chan login
}

type login struct {
	conn *sql.Conn
	err  error
}

func newLogins(connect func(context.Context) (*sql.Conn, error), ttl time.Duration) *logins {
	return &logins{connect: connect, firstTimeout: sqlstore.DialTimeout, ttl: ttl, requests: make(chan context.Context), results: make(chan login)}
}

// get returns a connection. During a pause it returns the last error.
func (l *logins) get(ctx context.Context) (*sql.Conn, error) {
	for {
		select {
		case l.requests <- ctx:
		case result := <-l.results:
			return result.conn, result.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// run serves get until ctx ends.
func (l *logins) run(ctx context.Context) {
	var exceeded time.Duration // the timeout of the last login, if it has timed out
	backoff := retry.Backoff{First: min(l.ttl/12, time.Second)}
	for {
		var caller context.Context
		select {
		case caller = <-l.requests:
		case <-ctx.Done():
			return
		}

		credentials := l.digestFiles()
		timeout := min(max(l.firstTimeout(l.ttl), 2*exceeded), max(l.ttl, maxLoginTimeout))
		loginCtx, cancel := context.WithTimeout(hooks.WithRole(ctx, func() hooks.Role { return hooks.RoleOf(caller) }), timeout)
		conn, err := l.connect(loginCtx)
		exceeded = 0
		if err != nil && loginCtx.Err() != nil && !isDialError(err) {
			exceeded = timeout
		}
		cancel()

		if err == nil {
			backoff.Reset()
		}
		if limit := maxPauseAfter(err); limit > 0 {
			backoff.Max = limit
			l.pause(ctx, backoff.Next(), err, credentials)
		} else {
			l.offer(ctx, login{conn, err})
		}
	}
}

// offer passes a result to one caller, who need not be the one that asked for it.
func (l *logins) offer(ctx context.Context, result login) {
	select {
	case l.results <- result:
		return
	case <-time.After(offerTime):
	case <-ctx.Done():
	}
	giveBack(result.conn) // the pool keeps it for the next call
}

// pause answers all callers with err for the time d, or until the files no longer have the
// credentials that have failed.
func (l *logins) pause(ctx context.Context, d time.Duration, err error, failed [sha256.Size]byte) {
	if d > l.ttl {
		err = fmt.Errorf("%w (logins are paused for %v)", err, d.Round(time.Second))
	}
	ticker := time.NewTicker(filesInterval)
	defer ticker.Stop()
	for end := time.After(d); ; {
		select {
		case <-ticker.C:
			if l.digestFiles() != failed {
				return
			}
		case l.results <- login{err: err}:
		case <-end:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (l *logins) digestFiles() [sha256.Size]byte {
	var all []byte
	for _, path := range l.files {
		text, _ := smallfile.Read(path, smallfile.MaxPEM) // the login reports an error
		all = append(all, text...)
	}
	return sha256.Sum256(all)
}

// maxPauseAfter returns the longest pause after a login has failed with err, or 0 for none.
func maxPauseAfter(err error) time.Duration {
	switch errorNumber(err) {
	case errLoginDenied, errLoginDeniedNoPassword, errDatabaseAccessDenied, errInsecureTransport, errHostBlocked,
		errHostDenied, errAccountLocked, errAccountLockedMariaDB, errAccountBlocked, errAccountBlockedMariaDB:
		return maxDeniedPause
	}
	if isHandshakeError(err) {
		return maxHandshakePause
	}
	return 0
}

// isHandshakeError reports whether client and server could not agree on TLS or on a method of
// authentication.
func isHandshakeError(err error) bool {
	for _, target := range []error{errHandshake, mysql.ErrNoTLS, mysql.ErrCleartextPassword, mysql.ErrNativePassword, mysql.ErrOldPassword, mysql.ErrUnknownPlugin} {
		if errors.Is(err, target) {
			return true
		}
	}
	_, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	return isCertificate || err != nil && strings.Contains(err.Error(), "tls: ") // most errors of crypto/tls have no type
}

// isDialError reports whether a login has failed before it reached the server.
func isDialError(err error) bool {
	netErr, ok := errors.AsType[*net.OpError](err)
	return ok && netErr.Op == "dial"
}

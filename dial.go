package highlander

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"highlander/internal/base/retry"
)

const (
	followWithin = 30 * time.Second // how long a client waits for a child that moves
	dialWithin   = time.Second      // for one attempt; then Lookup may know the next holder
	sendAtMost   = 4                // times: a request that makes the child crash must not hit every node for long
)

// newPause returns the pauses between attempts.
func newPause() *retry.Backoff {
	return &retry.Backoff{First: 10 * time.Millisecond, Max: 100 * time.Millisecond}
}

// Dialer returns a dial function that connects to the node which runs the child of id, whatever
// address it is given. That node publishes where it listens, host:port, as [ChildSpec.Meta]. While
// nobody runs the child, or that node cannot be reached, the function tries again until ctx ends,
// for 30 seconds at most.
//
// A connection leads to the node that was the holder when it was made, and does not follow a move.
// If the client keeps its connections, as gRPC does, the child must therefore own the server and
// close its connections before it returns; the client then dials again. For HTTP, use [RoundTripper].
func Dialer(c Cluster, id string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, followWithin)
		defer cancel()
		var cause error // the last error before ctx ended; if there was none, the first one after that
		for pause := newPause(); ; {
			holder, err := c.Lookup(ctx, id)
			if err == nil {
				var conn net.Conn
				dialer := net.Dialer{Timeout: dialWithin}
				if conn, err = dialer.DialContext(ctx, network, holder.Meta); err == nil {
					return conn, nil
				}
			}
			if cause == nil || ctx.Err() == nil {
				cause = err
			}
			if errors.Is(err, ErrClosed) || errors.Is(err, ErrInvalidID) || !pause.Sleep(ctx) {
				return nil, fmt.Errorf("highlander: reach the child %q: %w", id, cause)
			}
		}
	}
}

// RoundTripper returns an http.RoundTripper that looks up the holder of id for each request, and
// sends the request to the address in that node's [ChildSpec.Meta]. It may be the address of a server
// that runs on every replica. Without a holder, the request waits as with [Dialer]. If the cluster
// does not answer within half a second, an open connection to the last holder is used.
//
// A request can still arrive just after a move. If the child does not own the server, the handler
// should check [Singleton.Running].
//
// If the connection breaks before the answer begins, a request that may be repeated is sent again,
// up to three times: a GET, HEAD, OPTIONS or TRACE, or one with the header Idempotency-Key. Give
// requests a deadline: a machine that loses power while it answers ends no connection.
func RoundTripper(c Cluster, id string) http.RoundTripper {
	pool := &http.Transport{DialContext: Dialer(c, id), MaxIdleConnsPerHost: 100, IdleConnTimeout: time.Minute}
	return &follower{cluster: c, id: id, pool: pool}
}

// follower has a new pool of connections for each lease. Closing the idle connections of a single
// pool would not do: those that were busy during the move would return to it.
type follower struct {
	cluster Cluster
	id      string

	mu    sync.Mutex
	pool  *http.Transport
	token uint64 // of the lease that pool belongs to
}

// poolOfHolder returns a pool without connections to an earlier holder.
func (f *follower) poolOfHolder(ctx context.Context) *http.Transport {
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	holder, err := f.cluster.Lookup(ctx, f.id)

	f.mu.Lock()
	defer f.mu.Unlock()
	hasMoved := err == nil && holder.Token != f.token
	if hasMoved || errors.Is(err, ErrNotHeld) {
		f.pool.CloseIdleConnections()
		f.pool, f.token = f.pool.Clone(), holder.Token
	}
	return f.pool
}

// CloseIdleConnections is for http.Client's method of that name.
func (f *follower) CloseIdleConnections() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pool.CloseIdleConnections()
}

// RoundTrip implements http.RoundTripper.
func (f *follower) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), followWithin)
	defer cancel() // ctx limits the retries, not an attempt
	for pause, sent := newPause(), 1; ; sent++ {
		pool := f.poolOfHolder(r.Context())
		answer, err := pool.RoundTrip(r)
		if err == nil {
			return answer, nil
		}
		pool.CloseIdleConnections() // they lead to a node that may have lost the child
		final := errors.Is(err, ErrClosed) || errors.Is(err, ErrInvalidID) || errors.As(err, new(*tls.CertificateVerificationError))
		if final || sent == sendAtMost || !mayRepeat(r) || !pause.Sleep(ctx) {
			return nil, err
		}
		if r.GetBody != nil {
			body, bodyErr := r.GetBody()
			if bodyErr != nil {
				return nil, err
			}
			r = r.Clone(r.Context())
			r.Body = body
		}
	}
}

func mayRepeat(r *http.Request) bool {
	safe := slices.Contains([]string{"", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}, r.Method)
	hasBody := r.Body != nil && r.Body != http.NoBody
	return (safe || r.Header.Get("Idempotency-Key") != "") && (!hasBody || r.GetBody != nil)
}

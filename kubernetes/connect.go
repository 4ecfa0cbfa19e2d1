package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"highlander/internal/base/retry"
	"highlander/internal/connect/httpproxy"
	"highlander/internal/connect/redial"
)

const (
	// A list whose dial is silent for redialAfter starts another dial.
	redialAfter = 300 * time.Millisecond

	// connectTimeout is how long a list waits for a connection.
	connectTimeout = 9 * time.Second

	// handshakePoll is how often a list checks whether the handshake that it awaits has ended.
	handshakePoll = 50 * time.Millisecond
)

var (
	errNoConnection = redial.Unreachable(errors.New("connecting to the API server timed out: check its address, and that no firewall or NetworkPolicy blocks it"))
	errNoHandshake  = redial.Unreachable(errors.New("the TLS handshake with the API server timed out: the server is overloaded, or a proxy in front of it cannot reach it"))
)

// handshakes follows the TLS handshakes that lists have begun.
type handshakes struct {
	unanswered atomic.Pointer[time.Time] // when the last one began; nil once it has ended, or any has succeeded
}

// trace returns the hooks for one request.
func (h *handshakes) trace() *httptrace.ClientTrace {
	var began atomic.Pointer[time.Time]
	return &httptrace.ClientTrace{
		TLSHandshakeStart: func() {
			began.Store(new(time.Now()))
			h.unanswered.Store(began.Load())
		},
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) {
			if err == nil || h.unanswered.Load() == began.Load() {
				h.unanswered.Store(nil)
			}
		},
	}
}

func (h *handshakes) isUnderWay(ctx context.Context) bool {
	began := h.unanswered.Load()
	return began != nil && !redial.MayRepeatHandshake(ctx, *began)
}

// reconnectAndList lists on new connections, because the server of the last Watch may hang and yet answer
// pings. But a slow server may not accept any, so the old connections follow, and the first to answer
// are used from then on.
func (s *kubernetesStore) reconnectAndList(ctx context.Context, options meta.ListOptions) (*coordination.LeaseList, error) {
	if s.transport == nil {
		return s.list(ctx, options)
	}
	pools := s.transport.candidates(func(created time.Time) bool {
		return redial.MayRepeatHandshake(ctx, created) && !s.handshakes.isUnderWay(ctx)
	})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type listed struct {
		all  *coordination.LeaseList
		pool *pool
	}
	winner, errs := redial.Race[listed]{
		Hosts:    len(pools),
		Interval: redialAfter,
		MayRetry: func(pool redial.Host) bool { return pool.Running == 0 },
		Try: func(ctx context.Context, i int) (listed, error) {
			list := s.list
			if i > 0 {
				list = s.leases.List // it needs no handshake
			}
			all, err := list(pools[i].bind(ctx), options)
			if err != nil && pools[len(pools)-1].untilSilent() <= 0 {
				time.AfterFunc(redialAfter, cancel) // report the error; the next Watch tries both again
			}
			return listed{all, pools[i]}, err
		},
	}.Run(ctx)
	if errs != nil {
		return nil, errs[0]
	}
	s.transport.use(winner.pool)
	return winner.all, nil
}

// list repeats a silent dial, which may hang long after an outage, but not a handshake that is under
// way. net/http keeps connecting for a cancelled request, and gives the first connection that succeeds
// to the next request.
func (s *kubernetesStore) list(ctx context.Context, options meta.ListOptions) (all *coordination.LeaseList, err error) {
	err = errNoHandshake
	for end := time.Now().Add(connectTimeout); time.Now().Before(end); {
		if s.handshakes.isUnderWay(ctx) {
			if !retry.Sleep(ctx, handshakePoll) {
				return nil, context.Cause(ctx)
			}
		} else if all, err = s.listIfConnected(ctx, options); !errors.Is(err, errNoConnection) {
			return all, err
		}
	}
	if s.handshakes.unanswered.Load() != nil {
		return nil, errNoHandshake
	}
	return nil, err
}

// listIfConnected returns errNoConnection if it has waited redialAfter for a connection.
func (s *kubernetesStore) listIfConnected(ctx context.Context, options meta.ListOptions) (*coordination.LeaseList, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	giveUp := time.AfterFunc(redialAfter, func() { cancel(errNoConnection) })
	giveUp.Stop() // until the request asks for a connection
	defer giveUp.Stop()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { giveUp.Reset(redialAfter) },
		GotConn: func(httptrace.GotConnInfo) { giveUp.Stop() },
	})
	all, err := s.leases.List(httptrace.WithClientTrace(ctx, s.handshakes.trace()), options)
	if err != nil && ctx.Err() != nil {
		if proxied, ok := errors.AsType[*httpproxy.Error](err); ok && errors.Is(proxied, context.Cause(ctx)) {
			return nil, proxied
		}
		return nil, context.Cause(ctx)
	}
	return all, err
}

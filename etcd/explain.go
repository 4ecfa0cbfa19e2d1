package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"highlander/internal/connect/driver"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
)

// explain adds to an error how an administrator can fix it.
func (s *etcdStore) explain(ctx context.Context, err error) error {
	if refusal := proxyRefusal(err); refusal != nil { // first, as the proxy's response may have any text
		return s.withProxy(redial.Unreachable(fmt.Errorf("no member of etcd can be reached: %w", refusal)), err)
	}
	err = serverError(err)
	answer, isAnswer := errors.AsType[rpctypes.EtcdError](err)
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return fmt.Errorf("%w: the user needs the permission readwrite for the prefix %s", driver.Denied(err), s.prefix)
	case errors.Is(err, rpctypes.ErrUserEmpty):
		return fmt.Errorf("%w: etcd requires a login; add user=USER&password-file=FILE to the URL, or set Username and Password of the client", err)
	case errors.Is(err, rpctypes.ErrAuthFailed):
		return fmt.Errorf("%w: check the user and the password", err)
	case errors.Is(err, rpctypes.ErrNoSpace):
		return fmt.Errorf("%w: compact and defragment etcd, run etcdctl alarm disarm, and set --auto-compaction-retention", err)
	case isOverload(err):
		return servererr.Mark(redial.Unreachable(err), servererr.Slow)
	case isAnswer && answer.Code() == codes.Unavailable: // such as during an election
		return redial.Unreachable(err)
	case ctx.Err() != nil, status.Code(err) == codes.DeadlineExceeded:
		cause := cmp.Or(context.Cause(ctx), context.DeadlineExceeded)
		return s.withProxy(fmt.Errorf("no answer from %s: %w", strings.Join(s.members.dialer.endpoints(), ", "), cause), err)
	case status.Code(err) == codes.Unavailable:
		message := status.Convert(err).Message()
		explained := fmt.Errorf("no member of etcd can be reached: %s%s", message, s.tlsAdvice(message))
		if strings.Contains(message, "tls: ") { // which is a refusal by one side
			return explained
		}
		return s.withProxy(redial.Unreachable(explained), err)
	}
	return err
}

// serverError returns the error of package rpctypes that err stands for, or else err. A watch
// wraps such an error as text.
func serverError(err error) error {
	if i := strings.LastIndex(err.Error(), "etcdserver: "); i >= 0 {
		return rpctypes.Error(errors.New(err.Error()[i:]))
	}
	return err
}

// isOverload reports whether etcd says that it is too slow. Its other time-outs blame a lost leader.
func isOverload(err error) bool {
	err = serverError(err)
	return errors.Is(err, rpctypes.ErrTimeout) || errors.Is(err, rpctypes.ErrTimeoutWaitAppliedIndex) || errors.Is(err, rpctypes.ErrTooManyRequests)
}

// isDown reports whether a probe has failed because no connection was accepted or answered.
func isDown(err error) bool {
	return status.Code(err) == codes.DeadlineExceeded || strings.Contains(err.Error(), "Error while dialing")
}

// tlsAdvice returns the remedy for a connection that may have failed because of its TLS settings,
// or "". gRPC reports the cause only as text.
func (s *etcdStore) tlsAdvice(message string) string {
	says := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(message, text) })
	}
	// A server that refuses a client closes the connection, often before its reason is read.
	closed := says("server preface", "broken pipe", "connection reset")
	usesTLS := slices.ContainsFunc(s.members.dialer.endpoints(), func(e string) bool { return strings.HasPrefix(e, secure) })
	_, isProgramsClient := s.members.dialer.(clientDialer)
	switch {
	case says("Error while dialing"): // before TLS, as when a proxy resets the connection
		return ""
	case says("use of closed network connection", "timeout", "timed out"): // this side has given up
		return ""
	case says("unknown authority"):
		return ": set ca-file to the certificate of its CA"
	case s.members.current.Load() != nil && !says("tls: "): // these settings have worked, so the server may be full
		return ""
	case says("does not look like a TLS handshake"), says("handshake failed") && says("EOF", "connection reset"):
		return ": if it does not use TLS, write etcd:// without https://, ca-file and cert-file"
	case says("remote error: tls:"), closed && usesTLS:
		return ": if it requires a client certificate, set cert-file and key-file to one that it trusts"
	case closed && isProgramsClient: // it may use TLS without https://, and does not reveal that
		return ": if it requires TLS or a client certificate, check TLS in the client's Config"
	case closed:
		return ": if it wants TLS, write etcds://, or give a ca-file"
	}
	return ""
}

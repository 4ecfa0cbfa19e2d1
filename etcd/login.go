package etcd

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"highlander/internal/retry"
	"highlander/internal/smallfile"
)

// login authenticates the requests of a client. It replaces the authentication of clientv3,
// which waits for a server in New, reads the password only once, and sends its expired token
// with each login. etcd 3.4 refuses such a login, and clientv3 then retries without end.
type login struct {
	user, passwordFile string
	loggedIn           atomic.Bool // at least once

	mu      sync.Mutex
	token   string // "" before the first login, and while etcd asks for none
	refused refusal
	backoff retry.Backoff // between logins with a refused password, each of which costs etcd a bcrypt
}

// refusal is a login that etcd has refused.
type refusal struct {
	password string
	err      error
	retryAt  time.Time
}

// loginOptions returns the dial options for a user whose password is in a file, or none for
// no user.
func loginOptions(user, passwordFile string, log *slog.Logger) ([]grpc.DialOption, error) {
	switch {
	case user == "" && passwordFile == "":
		return nil, nil
	case user == "" || passwordFile == "":
		return nil, errors.New("user and password-file go together")
	}
	if err := smallfile.CheckPassword(passwordFile, log); err != nil {
		return nil, err
	}
	l := &login{user: user, passwordFile: passwordFile, backoff: retry.Backoff{First: time.Second, Max: 10 * time.Second}}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(l.invoke), grpc.WithChainStreamInterceptor(l.openStream)}, nil
}

// invoke sends a request with the current token. If etcd asks for a new token, it logs in and
// repeats the request, which etcd has not executed.
func (l *login) invoke(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, send grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if method == etcdserverpb.Auth_Authenticate_FullMethodName || method == healthpb.Health_Check_FullMethodName {
		return send(ctx, method, req, reply, conn, opts...)
	}
	if l.loggedIn.Load() {
		if err := send(l.withToken(ctx), method, req, reply, conn, opts...); !l.needsLogin(err) {
			return err
		}
	}
	if err := l.logIn(ctx, conn); err != nil {
		return err
	}
	return send(l.withToken(ctx), method, req, reply, conn, opts...)
}

// openStream opens a watch with the token of the read that precedes it.
func (l *login) openStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(l.withToken(ctx), desc, conn, method, opts...)
}

func (l *login) needsLogin(err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	err = rpctypes.Error(err)
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return l.token == "" // without a token, etcd takes the name in the client certificate as the user
	}
	return errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrInvalidAuthToken) || errors.Is(err, rpctypes.ErrAuthOldRevision)
}

func (l *login) withToken(ctx context.Context) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, l.token)
}

// logIn gets a new token. It reads the password each time, so that a new password needs no
// restart.
func (l *login) logIn(ctx context.Context, conn *grpc.ClientConn) error {
	password, err := smallfile.Password(l.passwordFile)
	if err != nil {
		return err
	}
	l.mu.Lock()
	refused := l.refused
	l.mu.Unlock()
	if password == refused.password && time.Now().Before(refused.retryAt) {
		return refused.err
	}

	answer, err := etcdserverpb.NewAuthClient(conn).Authenticate(ctx, &etcdserverpb.AuthenticateRequest{Name: l.user, Password: password}, grpc.WaitForReady(true))

	l.mu.Lock()
	defer l.mu.Unlock()
	switch cause := rpctypes.Error(err); {
	case err == nil, errors.Is(cause, rpctypes.ErrAuthNotEnabled):
		l.token, l.refused = answer.GetToken(), refusal{}
		l.backoff.Reset()
		l.loggedIn.Store(true)
		return nil
	case errors.Is(cause, rpctypes.ErrAuthFailed):
		l.refused = refusal{password: password, err: err, retryAt: time.Now().Add(l.backoff.Next())}
	}
	return err
}

package etcd

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"highlander/internal/base/retry"
	"highlander/internal/connect/smallfile"
)

// loginTimeout limits a login that is lost on a working connection, as in a proxy.
const loginTimeout = 20 * time.Second

// login authenticates the requests of a client. It replaces the authentication of clientv3,
// which waits for a server in New, reads the password only once, and sends its expired token
// with each login. etcd 3.4 refuses such a login, and clientv3 then retries without end.
type login struct {
	user, passwordFile string
	loggedIn           atomic.Bool // and the token is not known to be invalid

	mu      sync.Mutex
	token   string // "" before the first login, and while etcd asks for none
	refused refusal
	backoff retry.Backoff // between logins with a refused password, each of which costs etcd a bcrypt
	pending map[*grpc.ClientConn]*pendingLogin
}

// pendingLogin is a login that is under way.
type pendingLogin struct {
	done chan struct{}
	err  error // set before done is closed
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
	l.pending = map[*grpc.ClientConn]*pendingLogin{}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(l.invoke), grpc.WithChainStreamInterceptor(l.openStream)}, nil
}

// withoutLogin is an option for a request that never causes a login. Probes have it: they are
// repeated while a member is slow, and each login would slow it further.
type withoutLogin struct{ grpc.EmptyCallOption }

func isWithoutLogin(option grpc.CallOption) bool {
	_, is := option.(withoutLogin)
	return is
}

// invoke sends a request with the current token. If etcd asks for a new token, it logs in and
// repeats the request, which etcd has not executed.
func (l *login) invoke(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, send grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if _, isLogin := req.(*etcdserverpb.AuthenticateRequest); isLogin {
		return send(ctx, method, req, reply, conn, opts...)
	}
	if slices.ContainsFunc(opts, isWithoutLogin) {
		token := l.currentToken()
		err := send(withToken(ctx, token), method, req, reply, conn, opts...)
		if isTokenError(rpctypes.Error(err)) {
			l.forget(token) // etcd logs a warning each time it is sent
		}
		return err
	}
	if l.loggedIn.Load() {
		if err := send(withToken(ctx, l.currentToken()), method, req, reply, conn, opts...); !l.needsLogin(err) {
			return err
		}
	}
	if err := l.awaitLogin(ctx, conn); err != nil {
		return err
	}
	return send(withToken(ctx, l.currentToken()), method, req, reply, conn, opts...)
}

// openStream opens a watch with the token of the read that precedes it.
func (l *login) openStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(withToken(ctx, l.currentToken()), desc, conn, method, opts...)
}

func (l *login) needsLogin(err error) bool {
	err = rpctypes.Error(err)
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		return l.currentToken() == "" // without a token, etcd takes the name in the client certificate as the user
	}
	return isTokenError(err)
}

// isTokenError reports whether etcd asks for a new token.
func isTokenError(err error) bool {
	return errors.Is(err, rpctypes.ErrUserEmpty) || errors.Is(err, rpctypes.ErrInvalidAuthToken) || errors.Is(err, rpctypes.ErrAuthOldRevision)
}

func (l *login) currentToken() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.token
}

// forget drops a token that etcd has rejected, so that the next request logs in.
func (l *login) forget(token string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.token == token {
		l.token = ""
		l.loggedIn.Store(false)
	}
}

func withToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
}

// awaitLogin waits for the login that is under way on conn, or starts one. The login outlasts the
// request, because etcd computes its bcrypt anyway, and a repeated login would only queue behind it.
func (l *login) awaitLogin(ctx context.Context, conn *grpc.ClientConn) error {
	l.mu.Lock()
	p := l.pending[conn]
	if p == nil {
		p = &pendingLogin{done: make(chan struct{})}
		l.pending[conn] = p
		go func() { // it also ends when conn is closed
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginTimeout)
			defer cancel()
			p.err = l.logIn(ctx, conn)
			l.mu.Lock()
			defer l.mu.Unlock()
			delete(l.pending, conn)
			close(p.done)
		}()
	}
	l.mu.Unlock()

	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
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

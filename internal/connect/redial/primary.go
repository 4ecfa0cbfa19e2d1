package redial

import (
	"context"
	"sync"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

// Primary provides the connection to a server that can have a former primary. After a time-out, the node goes
// where its newest login goes. An older connection is only a stopgap, for a resting node or a server
// that is full or overloaded.
//
// A store gets its connection from Connect, and asks IsOutdated before each use. It gives a connection that is
// slow or outdated to the embedded [SlowConns], and connects again. All methods are safe for concurrent use.
type Primary[C any] struct {
	*SlowConns[C]

	// MayBeFull reports whether the error of a login can mean either a full server or a proxy without a server.
	// It may be nil. Set it before the first call.
	MayBeFull func(error) bool

	logins     *SharedLogin[loggedIn[C]]
	connecting chan struct{} // full during Connect

	mu          sync.Mutex
	trust       trust
	connectedAt time.Time
	spares      context.Context // of the calls of Spare; it has ended while Connect runs
	endSpares   context.CancelFunc
}

type loggedIn[C any] struct {
	conn C
	loginInfo
}

// The keys of the values that a Primary adds to the context of a login.
type (
	needsNewKey struct{} // a bool
	dropKey     struct{} // SlowConns.Drop
)

// NeedsNewConn reports whether a login has to dial. The idle connections of a pool are older than the stall.
// A caller without a session may use them: it takes no lease, and its watch times out whenever nobody writes.
func NeedsNewConn(ctx context.Context) bool {
	hasSession := hooks.RoleOf(ctx) == hooks.Holding || hooks.IsStandby(ctx)
	return hasSession && ctx.Value(needsNewKey{}) == true
}

// NewPrimary returns a Primary. Its arguments are those of [NewSharedLogin].
func NewPrimary[C any](login func(context.Context) (C, error), discard func(C)) *Primary[C] {
	p := &Primary[C]{SlowConns: NewSlowConns(discard), connecting: make(chan struct{}, 1)}
	p.spares, p.endSpares = context.WithCancel(context.Background())
	p.logins = NewSharedLogin(func(ctx context.Context) (loggedIn[C], error) {
		began := time.Now()
		conn, err := login(context.WithValue(ctx, dropKey{}, p.Drop))
		info := loginInfo{began: began, ended: time.Now(), isNew: ctx.Value(needsNewKey{}) == true}
		p.noteResult(ctx, info, err)
		return loggedIn[C]{conn, info}, err
	}, func(l loggedIn[C]) { discard(l.conn) })
	return p
}

// noteResult is called at the end of each login, whether or not a caller waits for it.
func (p *Primary[C]) noteResult(ctx context.Context, l loginInfo, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err != nil:
		p.dropLater()
		p.trust.noteFailure(ctx, p.refusalOf(err))
	case p.trust.isWorthASwitch(l):
		p.trust.mustLogIn, p.trust.retryAt = true, time.Now() // so that Connect fetches the connection
	}
}

func (p *Primary[C]) refusalOf(err error) refusal {
	switch {
	case servererr.CauseOf(err) == servererr.Full:
		return full
	case p.MayBeFull != nil && p.MayBeFull(err):
		return perhapsFull
	}
	return notFull
}

// IsOutdated reports whether the connection must be replaced before the node of ctx uses it again. It also
// starts the logins beside a usable connection, which run in the background, so that renewals do not wait.
func (p *Primary[C]) IsOutdated(ctx context.Context) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.trust
	t.update(ctx)
	switch {
	case t.mustLogIn:
		t.isSwitching = true
		return true
	case !t.isUsable(ctx):
		return true
	case hooks.IsResting(ctx):
		// Connect waits for the node's turn. Until then, a write could block the connection for much longer.
		t.mustLogIn = t.isLoginDue(ctx, restingLoginDelay)
		return t.mustLogIn
	case t.isLoginDue(ctx, 0):
		p.logins.joinOrStart(context.WithValue(ctx, needsNewKey{}, true))
	}
	return false
}

// MayWrite is the check before a write, for a store that calls IsOutdated only after each report of its watch.
// If it is false, the connection must be replaced. A replacement that can wait should not delay a renewal.
func (p *Primary[C]) MayWrite(ctx context.Context) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trust.update(ctx)
	return hooks.RoleOf(ctx) == hooks.NoNode || p.trust.isUsable(ctx)
}

// Connect returns a connection that the node of ctx may use. Its login continues if ctx ends.
func (p *Primary[C]) Connect(ctx context.Context) (none C, _ error) {
	select {
	case p.connecting <- struct{}{}:
		defer func() { <-p.connecting }()
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	t := p.beginConnect(ctx)
	defer p.endConnect()

	if conn, ok := p.awaitWhile(ctx, func() bool { return t.prefersStopgap(ctx) }); ok {
		return conn, nil
	}
	if hooks.IsResting(ctx) {
		if !t.mustLogIn {
			return p.loginOrReuse(ctx)
		}
		if !retry.Sleep(ctx, time.Until(t.retryAt)) {
			return none, context.Cause(ctx)
		}
	}

	conn, err := p.login(ctx)
	if err != nil && p.refusalOf(err).allowsStopgap(ctx) && p.hasKept() {
		if kept, ok := p.await(ctx, fullPause); ok {
			return kept, nil
		}
	}
	return conn, err
}

func (p *Primary[C]) beginConnect(ctx context.Context) trust {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endSpares()
	p.trust.update(ctx)
	if keptAt := p.lastKeptAt(); keptAt.After(p.connectedAt) {
		p.trust.noteStall(keptAt)
	}
	return p.trust
}

func (p *Primary[C]) endConnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spares, p.endSpares = context.WithCancel(context.Background())
	p.connectedAt, p.trust.isSwitching = time.Now(), false
}

// loginOrReuse spares the server the login of a resting node if a kept connection answers.
func (p *Primary[C]) loginOrReuse(ctx context.Context) (C, error) {
	conn, err := p.FirstToAnswer(ctx, p.login)
	if err == nil {
		p.logins.Cancel()
	}
	return conn, err
}

// login logs in until it has a connection that the node may use, and then closes the kept connections.
func (p *Primary[C]) login(ctx context.Context) (C, error) {
	for {
		p.mu.Lock()
		// A pool may keep connections from before a stall for any length of time, so each later login dials.
		// If a full server is left with no kept connection, an idle connection of a pool is the last resort.
		needsNew := !p.trust.stalledAt.IsZero() && (p.hasKept() || !p.trust.isServerFull(ctx))
		p.trust.mustLogIn, p.trust.pauseEnd = false, time.Time{}
		patience := p.trust.queuePatience(ctx)
		p.mu.Unlock()

		stop := p.dropAnsweredAfter(patience)
		l, err := p.logins.Take(context.WithValue(ctx, needsNewKey{}, needsNew))
		stop()
		if err != nil {
			return l.conn, err
		}
		if p.accept(ctx, l.loginInfo) {
			p.Drop()
			return l.conn, nil
		}
		p.discard(l.conn)
	}
}

func (p *Primary[C]) accept(ctx context.Context, l loginInfo) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trust.update(ctx)
	p.trust.noteLogin(ctx, l)
	return p.trust.isUsable(ctx)
}

// Spare returns a further connection. It fails when Connect is called, which takes over its login.
func (p *Primary[C]) Spare(ctx context.Context) (C, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.mu.Lock()
	defer context.AfterFunc(p.spares, cancel)()
	p.mu.Unlock()
	l, err := p.logins.Take(ctx)
	return l.conn, err
}

// IsStrained reports whether the server has just been slow or full. A spare connection would not help then.
func (p *Primary[C]) IsStrained() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.trust.isStopgap || time.Since(p.trust.refusedAt) < stopgapTime || time.Since(p.lastKeptAt()) < restingLoginDelay
}

// Close ends the login, closes the kept connections, and waits for that. No other method may be running.
func (p *Primary[C]) Close() {
	p.logins.Close()
	p.SlowConns.Close()
}

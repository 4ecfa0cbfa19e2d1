package redial_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
)

var errDenied = servererr.Deny(errors.New("wrong password"))

// scene simulates the store of a holder. Each connection is a string, the name of its server.
type scene struct {
	*redial.Primary[string]
	t     *testing.T
	ctx   context.Context
	start time.Time

	mu     sync.Mutex
	logins int
	closed []string
}

type loginFunc = func(context.Context, redial.LoginOptions) (string, error)

func (o outcome) loginWith(ctx context.Context, _ redial.LoginOptions) (string, error) {
	return o.login(ctx)
}

func play(t *testing.T, login loginFunc, test func(*scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{t: t, ctx: hooks.WithRole(t.Context(), func() hooks.Role { return hooks.Holding }), start: time.Now()}
		s.Primary = redial.NewPrimary(func(ctx context.Context, opts redial.LoginOptions) (string, error) {
			s.locked(func() { s.logins++ })
			return login(ctx, opts)
		}, func(conn string) { s.locked(func() { s.closed = append(s.closed, conn) }) })
		defer s.Close()
		test(s)
	})
}

func (s *scene) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *scene) timeOut(answersAfter time.Duration) {
	s.Keep("old", outcome{after: answersAfter}.request)
}

// connect retries as a store does.
func (s *scene) connect() string {
	for {
		if conn, err := s.Connect(s.ctx); err == nil {
			return conn
		}
		time.Sleep(250 * time.Millisecond)
	}
}

func (s *scene) wantConn(want string, by time.Duration) {
	s.t.Helper()
	if conn := s.connect(); conn != want || time.Since(s.start) > by {
		s.t.Errorf("got %q after %v, want %q within %v", conn, time.Since(s.start), want, by)
	}
}

func (s *scene) wantClosed(want ...string) {
	s.t.Helper()
	synctest.Wait()
	s.locked(func() {
		if !slices.Equal(s.closed, want) {
			s.t.Errorf("%q are closed after %v, want %q", s.closed, time.Since(s.start), want)
		}
	})
}

// queue simulates a pooler that accepts each login, but has no server connection for it until free is done.
func queue(free context.Context) loginFunc {
	return func(ctx context.Context, opts redial.LoginOptions) (string, error) {
		var running sync.WaitGroup
		defer running.Wait()
		return redial.HedgeLogin(ctx, &running, func(ctx context.Context, p *redial.Progress) (string, error) {
			for p.Admitted(time.Second, opts.OnQueued); free.Err() == nil; {
				if !retry.Sleep(ctx, 10*time.Millisecond) {
					return "", ctx.Err()
				}
			}
			return "new", nil
		}, func(string) {})
	}
}

// Rule Keep.
func TestNodeGoesOnWithWhicheverConnectionAnswersFirst(t *testing.T) {
	const rest = 2500 * time.Millisecond // how long the stall continues after the time-out
	for name, login := range map[string]loginFunc{
		"a slow login":        outcome{after: rest + 2*time.Second}.loginWith,
		"a held login":        outcome{after: time.Hour}.loginWith,
		"a rotated password":  outcome{err: errDenied}.loginWith,
		"a full server":       outcome{err: errFull}.loginWith,
		"a proxy that closes": outcome{err: errDown}.loginWith,
		"a full pooler":       queue(context.Background()),
	} {
		t.Run(name, func(t *testing.T) {
			play(t, login, func(s *scene) {
				s.timeOut(rest)
				s.wantConn("old", rest+250*time.Millisecond)
			})
		})
	}
	play(t, outcome{after: time.Second}.loginWith, func(s *scene) {
		s.timeOut(rest)
		s.wantConn("new", time.Second)
		s.wantClosed("old")
	})
}

func TestProbeMovesTheNodeOnlyIfItIsToldTo(t *testing.T) {
	play(t, outcome{}.loginWith, func(s *scene) {
		for _, moves := range []bool{false, true} {
			err := s.Probe(s.ctx, func(string) (bool, error) { return moves, nil })
			if err != nil || s.HasMoved() != moves {
				t.Errorf("Probe returns %v, and HasMoved %t; want %t", err, s.HasMoved(), moves)
			}
			s.wantClosed("new")
		}

		s.wantConn("new", 0)
		s.timeOut(0) // the old watch ends only now
		time.Sleep(time.Second)
		if s.wantClosed("new", "old"); s.logins != 2 {
			t.Errorf("%d logins, want 2", s.logins)
		}
	})
}

func TestProbeIsANewLogin(t *testing.T) {
	play(t, func(ctx context.Context, opts redial.LoginOptions) (string, error) {
		began := time.Now().Format(time.TimeOnly)
		if !opts.NeedsNewConn {
			return "idle", nil
		}
		return began, outcome{after: 2 * time.Second}.request(ctx)
	}, func(s *scene) {
		s.timeOut(time.Second)
		s.wantConn("old", time.Second)
		want := time.Now().Format(time.TimeOnly)
		_ = s.Probe(s.ctx, func(conn string) (bool, error) {
			if conn != want {
				t.Errorf("the probe has the connection %q, want %q", conn, want)
			}
			return false, nil
		})
	})
}

func TestProbeDelaysNoReconnect(t *testing.T) {
	play(t, outcome{after: 2 * time.Second}.loginWith, func(s *scene) {
		probed := make(chan error)
		go func() { probed <- s.Probe(s.ctx, func(string) (bool, error) { return false, nil }) }()
		time.Sleep(time.Second)
		if s.wantConn("new", 2*time.Second); <-probed == nil {
			t.Error("the probe has not left its login to Connect")
		}
	})
}

func TestProbeLeavesAFullPoolToTheProgram(t *testing.T) {
	for _, isOwnPool := range []bool{false, true} {
		play(t, queue(context.Background()), func(s *scene) {
			s.IsPoolFull = func() bool { return isOwnPool }
			if err := s.Probe(s.ctx, nil); servererr.CauseOf(err) != servererr.Full || time.Since(s.start) > time.Second {
				t.Errorf("Probe returns %v after %v", err, time.Since(s.start))
			}
		})
	}
}

func TestLockCostsALoginOnlyEveryFewSeconds(t *testing.T) {
	play(t, outcome{}.loginWith, func(s *scene) {
		for conn := s.connect(); time.Since(s.start) < 30*time.Second; conn = s.connect() {
			_, _ = s.Call(s.ctx, conn, outcome{2 * time.Second, errLocked}.request)
		}
		if s.logins != 6 {
			t.Errorf("%d logins, want 6", s.logins)
		}
	})
}

func TestSlowLoginsAreNotRepeatedAfterEachTimeOut(t *testing.T) {
	play(t, outcome{after: 3 * time.Second}.loginWith, func(s *scene) {
		s.connect()
		s.connect()
		s.timeOut(4 * time.Second)
		if s.wantConn("old", 10*time.Second); s.logins != 2 {
			t.Errorf("%d logins, want 2", s.logins)
		}
	})
}

func TestIdleConnectionOfAPoolIsTheLastResortOnAFullServer(t *testing.T) {
	play(t, func(ctx context.Context, opts redial.LoginOptions) (string, error) {
		if opts.NeedsNewConn {
			return "", errFull
		}
		return "idle", nil
	}, func(s *scene) {
		s.timeOut(time.Hour)
		if s.wantConn("idle", 17*time.Second); time.Since(s.start) < 15*time.Second {
			t.Errorf("the kept connection was given up after %v", time.Since(s.start))
		}
	})
}

func TestConnectionIsKeptUnlessALoginMayNeedItsPlace(t *testing.T) {
	for _, login := range []outcome{{30 * time.Second, errFull}, {err: errDenied}} {
		play(t, login.loginWith, func(s *scene) {
			s.timeOut(30 * time.Second)
			s.wantConn("old", 31*time.Second)
		})
	}
}

func TestSilentConnectionGivesUpItsPlaceAtAPooler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		occupied, free := context.WithCancel(t.Context())
		defer free()
		primary := redial.NewPrimary(queue(occupied), func(string) { free() })
		defer primary.Close()

		primary.Keep("old", outcome{after: time.Hour}.request)
		start := time.Now()
		if conn, err := primary.Connect(t.Context()); conn != "new" || time.Since(start) > 4500*time.Millisecond {
			t.Errorf("Connect returns %q, %v after %v", conn, err, time.Since(start))
		}
	})
}

func TestRestingNodeWaitsForItsConnectionAfterALock(t *testing.T) {
	play(t, outcome{}.loginWith, func(s *scene) {
		s.ctx = hooks.WithRole(s.ctx, func() hooks.Role { return hooks.Resting })
		_, _ = s.Call(s.ctx, "old", outcome{err: errLocked}.request)
		s.wantConn("old", 0)
		s.timeOut(30 * time.Second)
		s.wantConn("old", 30*time.Second)
		s.timeOut(time.Hour)
		s.wantConn("new", 61*time.Second)
	})
}

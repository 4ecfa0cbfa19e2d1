package redial_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/hooks"
)

// scene is a node whose connections are the names of their servers. Its times count from its first login.
type scene struct {
	*redial.Primary[string]
	t     *testing.T
	start time.Time
	conn  string // "" while there is none

	mu     sync.Mutex
	role   hooks.Role
	stall  hooks.Stall
	logins []time.Duration
	closed []string
}

// route returns where a login leads that begins at the given time, and how it ends.
type route func(ctx context.Context, at time.Duration) (string, outcome)

// movesAt is a route on which logins end as given until they lead to the new server.
func movesAt(move time.Duration, before outcome) route {
	return func(_ context.Context, at time.Duration) (string, outcome) {
		switch {
		case at == 0:
			return "old", outcome{}
		case at < move:
			return "old", before
		}
		return "new", outcome{}
	}
}

// play calls test a second after the node has connected.
func play(t *testing.T, role hooks.Role, r route, test func(*scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{t: t, start: time.Now(), role: role}
		s.Primary = redial.NewPrimary(func(ctx context.Context) (string, error) {
			s.locked(func() { s.logins = append(s.logins, time.Since(s.start)) })
			server, o := r(ctx, time.Since(s.start))
			return server, o.request(ctx)
		}, func(conn string) { s.locked(func() { s.closed = append(s.closed, conn) }) })
		defer s.Close()
		s.work(time.Second)
		test(s)
	})
}

func (s *scene) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *scene) context() context.Context {
	ctx := hooks.WithRole(s.t.Context(), func() (role hooks.Role) { s.locked(func() { role = s.role }); return role })
	return hooks.WithStall(ctx, func() (stall hooks.Stall) { s.locked(func() { stall = s.stall }); return stall })
}

func (s *scene) timeOut(answersAfter time.Duration) {
	s.Keep(s.conn, outcome{after: answersAfter}.request)
	s.conn = ""
}

// work polls as a store does, and returns the servers that it has used.
func (s *scene) work(d time.Duration) (used []string) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		if s.conn != "" && s.IsOutdated(s.context()) {
			s.timeOut(0)
		}
		if s.conn == "" {
			conn, err := s.Connect(s.context())
			if err != nil {
				continue
			}
			s.conn = conn
		}
		used = append(used, s.conn)
	}
	synctest.Wait()
	return slices.Compact(used)
}

func (s *scene) wantUse(d time.Duration, want ...string) {
	s.t.Helper()
	if used := s.work(d); !slices.Equal(used, want) {
		s.t.Errorf("the node uses %q, want %q; logins: %v", used, want, s.logins)
	}
}

func (s *scene) wantLogins(least, most int) {
	s.t.Helper()
	if later := s.logins[1:]; len(later) < least || len(later) > most {
		s.t.Errorf("further logins at %v, want %d to %d", later, least, most)
	}
}

func TestNodeGoesWhereItsNewestLoginGoes(t *testing.T) {
	for name, before := range map[string]outcome{
		"a proxy refuses":             {err: errDown},
		"a login outlasts the stall":  {after: 6 * time.Second},
		"a proxy holds and then ends": {6 * time.Second, errDown},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, hooks.Standby, movesAt(5*time.Second, before), func(s *scene) {
				s.timeOut(2 * time.Second)
				s.wantUse(10*time.Second, "new")
			})
		})
	}
}

func TestUnclaimedLoginIsNotTrusted(t *testing.T) {
	play(t, hooks.Holding, movesAt(3*time.Second, outcome{after: 10 * time.Millisecond}), func(s *scene) {
		s.timeOut(0)
		ctx, cancel := context.WithTimeout(s.context(), time.Millisecond)
		defer cancel()
		_, _ = s.Connect(ctx) // it times out
		time.Sleep(5 * time.Second)
		s.wantUse(time.Second, "new")
	})
}

func TestLoginToASlowServerIsRepeatedOnlyOnce(t *testing.T) {
	play(t, hooks.Holding, movesAt(time.Hour, outcome{after: 5 * time.Second}), func(s *scene) {
		s.timeOut(0)
		s.wantUse(time.Minute, "old")
		s.wantLogins(2, 2)
	})
}

func TestSlowFirstLoginIsOnlyAStopgap(t *testing.T) {
	play(t, hooks.Standby, func(_ context.Context, at time.Duration) (string, outcome) {
		if at == 0 {
			return "old", outcome{after: 3 * time.Second}
		}
		return "new", outcome{}
	}, func(s *scene) {
		s.wantUse(time.Minute, "old") // the server may be far away
		s.locked(func() { s.stall.AreWritesFast = true })
		s.work(time.Second)
		s.wantUse(time.Second, "new")
	})
}

func TestReplacementOfAStopgapDelaysNoRenewal(t *testing.T) {
	distant := func(context.Context, time.Duration) (string, outcome) { return "far", outcome{after: 3 * time.Second} }
	play(t, hooks.Holding, distant, func(s *scene) {
		s.locked(func() { s.stall.AreWritesFast = true })
		for !s.IsOutdated(s.context()) {
			time.Sleep(time.Millisecond)
			if synctest.Wait(); len(s.logins) == 2 {
				time.Sleep(4600 * time.Millisecond) // until the next renewal
			}
			if !s.MayWrite(s.context()) {
				s.t.Fatal("a renewal has to wait")
			}
		}
		s.wantUse(time.Minute, "far")
		s.wantLogins(1, 1)
	})
}

func TestNodeOnAFullServerKeepsTrying(t *testing.T) {
	play(t, hooks.Holding, movesAt(time.Minute, outcome{time.Second, errFull}), func(s *scene) {
		s.timeOut(time.Second)
		s.work(2 * time.Second)
		for time.Since(s.start) < time.Minute {
			if s.conn != "old" || s.IsOutdated(s.context()) {
				s.t.Fatalf("the node waits for a login at %v", time.Since(s.start))
			}
			time.Sleep(250 * time.Millisecond)
		}
		s.work(7 * time.Second)
		s.wantUse(time.Minute, "new")
		s.wantLogins(10, 24)
	})
}

func TestStopgapEndsWhenTheServerIsNoLongerFull(t *testing.T) {
	full := movesAt(time.Hour, outcome{err: errFull})
	play(t, hooks.Standby, func(ctx context.Context, at time.Duration) (string, outcome) {
		if at > 2*time.Second {
			return "", outcome{err: errDown}
		}
		return full(ctx, at)
	}, func(s *scene) {
		s.timeOut(0)
		s.wantUse(11*time.Second, "old")
		s.wantUse(time.Minute)
	})
}

func TestOnlyAHolderStaysOnAServerThatMayBeFull(t *testing.T) {
	for role, want := range map[hooks.Role][]string{hooks.Holding: {"old"}, hooks.Standby: nil} {
		play(t, role, movesAt(time.Hour, outcome{err: errDown}), func(s *scene) {
			s.MayBeFull = func(error) bool { return true }
			s.timeOut(0)
			s.wantUse(time.Minute, want...)
			s.locked(func() { s.role = hooks.Standby })
			s.wantUse(time.Minute)
		})
	}
}

func TestRefusalDoesNotOutlastTheNextStall(t *testing.T) {
	play(t, hooks.Standby, movesAt(2*time.Second, outcome{err: errFull}), func(s *scene) {
		s.timeOut(0)
		s.wantUse(2*time.Second, "old")
		s.locked(func() { s.stall.At = time.Now() })
		s.wantUse(time.Second, "new")
	})
}

func TestOverloadedServerGetsAPauseBetweenLogins(t *testing.T) {
	play(t, hooks.Holding, movesAt(25*time.Second, outcome{after: 5 * time.Second}), func(s *scene) {
		for time.Since(s.start) < 20*time.Second {
			s.timeOut(time.Second)
			s.wantUse(3*time.Second, "old")
		}
		s.wantLogins(2, 2)
		s.wantUse(40*time.Second, "old", "new")
	})
}

// The slow logins may have waited for the end of a hang, just before the fail-over.
func TestFirstPauseDoesNotDelayTheSearchForAPeer(t *testing.T) {
	play(t, hooks.Holding, movesAt(11*time.Second, outcome{after: 5 * time.Second}), func(s *scene) {
		s.timeOut(0)
		s.wantUse(11*time.Second, "old")
		s.locked(func() { s.stall = hooks.Stall{SuspectsFailOver: true} })
		s.wantUse(6*time.Second, "old", "new")
	})
}

func TestLastingOverloadGetsItsPauseAlthoughAPeerIsMissing(t *testing.T) {
	play(t, hooks.Holding, movesAt(time.Hour, outcome{after: 5 * time.Second}), func(s *scene) {
		s.timeOut(0)
		s.locked(func() { s.stall = hooks.Stall{SuspectsFailOver: true} })
		s.wantUse(55*time.Second, "old")
		s.wantLogins(3, 3)
	})
}

func TestHangEndsThePauseOfAnOverloadedServer(t *testing.T) {
	play(t, hooks.Holding, movesAt(14*time.Second, outcome{after: 5 * time.Second}), func(s *scene) {
		s.timeOut(0)
		s.wantUse(11*time.Second, "old")
		s.timeOut(4 * time.Second)
		s.wantUse(10*time.Second, "new")
	})
}

func TestIdleConnectionOfAPoolIsTheLastResortOnAFullServer(t *testing.T) {
	play(t, hooks.Holding, func(ctx context.Context, _ time.Duration) (string, outcome) {
		if redial.NeedsNewConn(ctx) {
			return "", outcome{err: errFull}
		}
		return "idle", outcome{}
	}, func(s *scene) {
		s.timeOut(time.Hour)
		s.wantUse(14 * time.Second)
		s.wantUse(3*time.Second, "idle")
	})
}

func TestStallThatOnlyTheNodeNoticesCausesOneLogin(t *testing.T) {
	play(t, hooks.Standby, movesAt(time.Second, outcome{}), func(s *scene) {
		s.locked(func() { s.stall.At = time.Now() })
		s.wantUse(time.Minute, "new")
		s.wantLogins(1, 1)
	})
}

func TestRestingNodeLogsInBeforeItTakesAnID(t *testing.T) {
	for rest, want := range map[time.Duration]string{30 * time.Second: "new", 2 * time.Minute: "old"} {
		play(t, hooks.Resting, movesAt(time.Second, outcome{}), func(s *scene) {
			s.timeOut(10 * time.Second)
			s.wantUse(rest, "old") // the holders renew there
			s.locked(func() { s.role = hooks.Standby })
			if mayWrite := s.MayWrite(s.context()); mayWrite != (want == "old") {
				s.t.Errorf("after %v: MayWrite is %t", rest, mayWrite)
			}
			s.wantUse(time.Second, want)
		})
	}
}

func TestRestingNodeLooksForTheHoldersWithFewLogins(t *testing.T) {
	play(t, hooks.Resting, movesAt(time.Minute, outcome{}), func(s *scene) {
		s.locked(func() { s.stall = hooks.Stall{At: time.Now(), AreHoldersSilent: true} })
		for time.Since(s.start) < 27*time.Second { // a login may follow 3 s later
			s.timeOut(0)
			s.work(2 * time.Second)
		}
		s.wantLogins(2, 5)
	})
	play(t, hooks.Resting, movesAt(time.Second, outcome{}), func(s *scene) {
		s.locked(func() { s.stall = hooks.Stall{At: time.Now(), AreHoldersSilent: true} })
		s.work(3 * time.Second)
		s.wantUse(time.Hour, "new")
		s.wantLogins(1, 1)
	})
}

func TestKeptRequestEndsAfter15Seconds(t *testing.T) {
	play(t, hooks.Holding, movesAt(time.Hour, outcome{err: errDown}), func(s *scene) {
		s.timeOut(time.Hour)
		for closed, wait := range []time.Duration{14 * time.Second, 2 * time.Second} {
			if s.work(wait); len(s.closed) != closed {
				s.t.Errorf("%q are closed after %v", s.closed, time.Since(s.start))
			}
		}
	})
}

func TestConnectionIsKeptWhileTheWholeServerHangs(t *testing.T) {
	play(t, hooks.Holding, movesAt(time.Hour, outcome{30 * time.Second, errFull}), func(s *scene) {
		s.timeOut(30 * time.Second)
		s.wantUse(31*time.Second, "old")
	})
}

func TestKeptConnectionGivesUpItsPlaceAtAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		place := make(chan struct{}, 1)
		primary := redial.NewPrimary(func(context.Context) (string, error) {
			place <- struct{}{}
			return "", nil
		}, func(string) { <-place })
		defer primary.Close()
		conn, _ := primary.Connect(t.Context()) // no login fails
		time.Sleep(time.Minute)

		primary.Keep(conn, outcome{after: time.Second}.request)
		start := time.Now()
		if _, err := primary.Connect(t.Context()); err != nil || time.Since(start) > 2100*time.Millisecond {
			t.Errorf("Connect returns %v after %v", err, time.Since(start))
		}
	})
}

func TestKeptConnectionGivesUpItsPlaceAtAPooler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		defer running.Wait()
		occupied, free := context.WithCancel(t.Context())
		defer free()
		primary := redial.NewPrimary(func(ctx context.Context) (string, error) {
			return redial.HedgeLogin(ctx, &running, func(_ context.Context, p *redial.Progress) (string, error) {
				p.Admitted(time.Second)
				retry.Sleep(occupied, time.Hour)
				return "new", nil
			}, func(string) {})
		}, func(string) { free() })
		defer primary.Close()

		primary.Keep("old", outcome{after: time.Hour}.request)
		start := time.Now()
		if conn, err := primary.Connect(t.Context()); conn != "new" || time.Since(start) > time.Second {
			t.Errorf("Connect returns %q, %v after %v", conn, err, time.Since(start))
		}
	})
}

func TestNodeLooksForAMissingPeer(t *testing.T) {
	for name, tt := range map[string]struct {
		login outcome
		stall hooks.Stall
		want  []string
	}{
		"logins lead to the old server at first": {outcome{}, hooks.Stall{SuspectsFailOver: true, AreWritesFast: true}, []string{"old", "new"}},
		"logins fail at first":                   {outcome{err: errDown}, hooks.Stall{SuspectsFailOver: true, AreWritesFast: true}, []string{"old", "new"}},
		"writes are slow":                        {outcome{}, hooks.Stall{SuspectsFailOver: true}, []string{"old", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, hooks.Holding, movesAt(20*time.Second, tt.login), func(s *scene) {
				s.locked(func() { s.stall = tt.stall })
				s.work(15 * time.Second)
				s.wantUse(10*time.Second, tt.want...)
				s.wantLogins(0, 10)
			})
		})
	}
}

// A store that listens calls IsOutdated only when its watch reports something.
func TestLoneStandbyFollowsWithinThreeRenewals(t *testing.T) {
	for range 20 { // the pauses between logins are random
		play(t, hooks.Standby, movesAt(11*time.Second, outcome{}), func(s *scene) {
			time.Sleep(9 * time.Second)
			s.locked(func() { s.stall = hooks.Stall{SuspectsFailOver: true, AreWritesFast: true} })
			const poll, renewal = 250 * time.Millisecond, 3 * time.Second
			for range 3 { // the first login is just too early
				s.work(poll)
				time.Sleep(renewal - poll)
			}
			s.wantUse(poll, "new")
		})
	}
}

func TestSlowSearchForAPeerDelaysNoRenewal(t *testing.T) {
	play(t, hooks.Holding, movesAt(time.Hour, outcome{after: 3 * time.Second}), func(s *scene) {
		s.locked(func() { s.stall = hooks.Stall{SuspectsFailOver: true, AreWritesFast: true} })
		for range 30 {
			if time.Sleep(time.Second); s.IsOutdated(s.context()) {
				s.t.Fatalf("the node gives up its connection at %v", time.Since(s.start))
			}
		}
		synctest.Wait()
		s.wantLogins(1, 3)
	})
}

func TestOnlyADistantHolderRenewsBeforeItRepeatsALogin(t *testing.T) {
	for _, tt := range []struct {
		role  hooks.Role
		usual time.Duration
		want  []string
	}{
		{hooks.Holding, 500 * time.Millisecond, []string{"old", "new"}},
		{hooks.Holding, 50 * time.Millisecond, []string{"new"}},
		{hooks.Standby, 500 * time.Millisecond, []string{"new"}},
	} {
		play(t, tt.role, func(ctx context.Context, at time.Duration) (string, outcome) {
			server, o := movesAt(2*time.Second, outcome{after: 3 * time.Second})(ctx, at)
			o.after += tt.usual
			return server, o
		}, func(s *scene) {
			s.timeOut(3 * time.Second)
			s.wantUse(7*time.Second, tt.want...)
		})
	}
}

func TestIdleConnectionOfAPoolIsOnlyAStopgap(t *testing.T) {
	dial := movesAt(30*time.Second, outcome{err: errFull})
	play(t, hooks.Holding, func(ctx context.Context, at time.Duration) (string, outcome) {
		if redial.NeedsNewConn(ctx) {
			return dial(ctx, at)
		}
		return "idle", outcome{}
	}, func(s *scene) {
		s.timeOut(time.Hour)
		s.wantUse(40*time.Second, "idle", "new")
	})
}

func TestRefusalOfARestingNodeAllowsNoLease(t *testing.T) {
	play(t, hooks.Standby, movesAt(5*time.Second, outcome{err: errFull}), func(s *scene) {
		s.locked(func() { s.role, s.stall = hooks.Resting, hooks.Stall{At: time.Now(), AreHoldersSilent: true} })
		s.wantUse(3*time.Second, "old")
		s.wantLogins(1, 1)
		s.locked(func() { s.role = hooks.Standby })
		if s.MayWrite(s.context()) {
			s.t.Error("the node may write without another login")
		}
	})
}

func TestStopgapEndsAfterThePauseOfAnOverloadedServer(t *testing.T) {
	slow := movesAt(time.Hour, outcome{after: 5 * time.Second})
	play(t, hooks.Standby, func(ctx context.Context, at time.Duration) (string, outcome) {
		if at > 12*time.Second {
			return "", outcome{err: errDown}
		}
		return slow(ctx, at)
	}, func(s *scene) {
		s.timeOut(0)
		s.wantUse(11*time.Second, "old")
		s.timeOut(0)
		s.wantUse(time.Minute, "old")
		s.wantUse(time.Minute)
	})
}

package highlander_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

func TestServeOutlastsAnOutageAndReturnsNilAfterACleanStop(t *testing.T) {
	for _, result := range []error{errBoom, nil} {
		synctest.Test(t, func(t *testing.T) {
			node := highlandertest.New().Node("a")
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()

			start, calls := time.Now(), 0
			var recovered time.Duration
			err := highlander.Serve(ctx, node, "mailer", func(ctx context.Context) error {
				if calls++; time.Since(start) < 10*time.Minute {
					return result
				}
				recovered = time.Since(start)
				return untilStopped(ctx)
			})

			if err != nil || calls > 200 || recovered == 0 || recovered > 10*time.Minute+30*time.Second {
				t.Errorf("Serve returned %v after %d calls; the last one began after %v", err, calls, recovered)
			}
			if _, err := node.Lookup(t.Context(), "mailer"); !errors.Is(err, highlander.ErrNotHeld) {
				t.Errorf("the lease was not released: %v", err)
			}
		})
	}
}

func TestServeReturnsWhatRetriesCannotCure(t *testing.T) {
	node := highlandertest.New().Node("a")
	mustMatch(t, highlander.Serve(t.Context(), node, "", untilStopped), highlander.ErrInvalidID)
	mustSay(t, highlander.Serve(t.Context(), node, "x", nil), `highlander: child "x": ChildSpec.Service is nil; a child needs one`)
	mustMatch(t, highlander.Serve(t.Context(), node, "x", failAtOnce, highlander.WithBackoff(0)), highlander.ErrTooManyRestarts)

	_ = node.Close()
	mustMatch(t, highlander.Serve(t.Context(), node, "x", untilStopped), highlander.ErrClosed)
}

func TestRunRunsOnceReleasesAndReturnsTheErrorItself(t *testing.T) {
	for _, want := range []error{nil, errBoom} {
		synctest.Test(t, func(t *testing.T) {
			cluster := highlandertest.New()
			runs := 0
			fn := func(context.Context) error { runs++; return want }
			if err := highlander.Run(t.Context(), cluster.Node("a"), "migrate", fn); err != want {
				t.Errorf("Run returned %v, want %v", err, want)
			}
			if runs != 1 {
				t.Errorf("fn ran %d times, want once", runs)
			}
			if _, err := cluster.Node("b").Lookup(t.Context(), "migrate"); !errors.Is(err, highlander.ErrNotHeld) {
				t.Errorf("after Run, Lookup returned %v, want ErrNotHeld", err)
			}
		})
	}
}

func TestRunWithTheSameIDRunsOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		running, runs := 0, 0
		results := make(chan error)
		for _, name := range []string{"a", "b", "c", "c"} {
			fn := func(context.Context) error {
				if running++; running > 1 {
					t.Error("two at once")
				}
				synctest.Wait()
				running--
				runs++
				return nil
			}
			go func() { results <- highlander.Run(t.Context(), cluster.Node(name), "migrate", fn) }()
		}
		for range 4 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		if runs != 4 {
			t.Errorf("%d runs, want 4", runs)
		}
	})
}

func TestRunThatWasInterruptedByALossRunsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		node := cluster.Node("a")
		var causes []error
		fn := func(ctx context.Context) error {
			if len(causes) == 2 {
				return nil
			}
			cluster.Expire("migrate")
			<-ctx.Done()
			causes = append(causes, context.Cause(ctx))
			if len(causes) == 1 {
				return nil // as if it had completed: nobody can tell
			}
			return ctx.Err()
		}
		if err := highlander.Run(t.Context(), node, "migrate", fn); err != nil {
			t.Errorf("Run returned %v", err)
		}
		if want := []error{highlander.ErrLeaseLost, highlander.ErrLeaseLost}; !slices.Equal(causes, want) {
			t.Errorf("causes are %v, want %v", causes, want)
		}
	})
}

func TestRunEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		fn := func(childCtx context.Context) error {
			cancel()
			<-childCtx.Done()
			return errBoom
		}
		err := highlander.Run(ctx, highlandertest.New().Node("a"), "migrate", fn)
		mustMatch(t, err, context.Canceled)
	})
}

func TestRunReportsAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var panicked *highlander.PanicError
		err := highlander.Run(t.Context(), highlandertest.New().Node("a"), "migrate", panics)
		if !errors.As(err, &panicked) || panicked.Value != "boom" {
			t.Errorf("Run returned %v, want a PanicError with boom", err)
		}
	})
}

func TestRunLeavesTheOptionsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := make([]highlander.Option, 0, 1)
		fn := func(context.Context) error { return nil }
		if err := highlander.Run(t.Context(), highlandertest.New().Node("a"), "migrate", fn, opts...); err != nil {
			t.Error(err)
		}
		if opts[:1][0] != nil {
			t.Error("Run wrote into the slice of its caller")
		}
	})
}

// For bad input, Serve returns at once, with one line that names the field, the
// value and what is allowed. Nothing is acquired.
func TestBadInput(t *testing.T) {
	fine := highlander.ServiceFunc(func(context.Context) error { return nil })
	for _, test := range []struct {
		name string
		spec highlander.ChildSpec
		want string
	}{
		{"no id", highlander.ChildSpec{Service: fine},
			`highlander: ChildSpec.ID: invalid id: it is empty; 1 to 255 bytes of UTF-8 are allowed`},
		{"long id", highlander.ChildSpec{ID: strings.Repeat("x", 256), Service: fine},
			`highlander: ChildSpec.ID: invalid id "xxxxxxxxxxxxxxxxxxxx"...: it has 256 bytes; at most 255 are allowed`},
		{"control character", highlander.ChildSpec{ID: "a\nb", Service: fine},
			`highlander: ChildSpec.ID: invalid id "a\nb": control character U+000A is not allowed`},
		{"not UTF-8", highlander.ChildSpec{ID: "a\xff", Service: fine},
			`highlander: ChildSpec.ID: invalid id "a\xff": it is not UTF-8`},
		{"no service", highlander.ChildSpec{ID: "worker"},
			`highlander: child "worker": ChildSpec.Service is nil; a child needs one`},
		{"unknown restart", highlander.ChildSpec{ID: "worker", Service: fine, Restart: 3},
			`highlander: child "worker": ChildSpec.Restart is Restart(3); Permanent, Transient and Temporary are allowed`},
		{"negative shutdown", highlander.ChildSpec{ID: "worker", Service: fine, Shutdown: -time.Second},
			`highlander: child "worker": ChildSpec.Shutdown is -1s; it must not be negative (zero means 5s)`},
		{"negative window", highlander.ChildSpec{ID: "worker", Service: fine, Window: -time.Second},
			`highlander: child "worker": ChildSpec.Window is -1s; it must not be negative (zero means 5s)`},
		{"long meta", highlander.ChildSpec{ID: "worker", Service: fine, Meta: strings.Repeat("x", 513)},
			`highlander: child "worker": ChildSpec.Meta: it has 513 bytes; at most 512 are allowed`},
		{"NUL in meta", highlander.ChildSpec{ID: "worker", Service: fine, Meta: "a\x00b"},
			`highlander: child "worker": ChildSpec.Meta: "a\x00b": control character U+0000 is not allowed`},
		{"meta is not UTF-8", highlander.ChildSpec{ID: "worker", Service: fine, Meta: "a\xff"},
			`highlander: child "worker": ChildSpec.Meta: "a\xff": it is not UTF-8`},
	} {
		t.Run(test.name, func(t *testing.T) {
			tl := newTimeline()
			cluster := newFakeCluster(tl)
			s := highlander.Wrap(cluster, test.spec, highlander.WithObserver(tl.event))
			mustRefuse(t, s.Serve(t.Context()), test.want)
			if len(cluster.acquired) != 0 || tl.text() != "" {
				t.Errorf("it acquired %v; this happened:\n%s", cluster.acquired, tl.text())
			}
			if status := s.Status(); status != (highlander.Status{ID: test.spec.ID}) {
				t.Errorf("status is %+v", status)
			}
		})
	}
}

func TestBadArguments(t *testing.T) {
	fine := highlander.ServiceFunc(func(context.Context) error { return nil })
	s := highlander.Wrap(nil, highlander.ChildSpec{ID: "worker", Service: fine})
	mustRefuse(t, s.Serve(t.Context()), `highlander: child "worker": the Cluster is nil; a singleton needs one`)
	if status := s.Status(); status != (highlander.Status{ID: "worker"}) {
		t.Errorf("status is %+v", status)
	}
	cluster := newFakeCluster(newTimeline())
	mustRefuse(t, highlander.Run(t.Context(), cluster, "migrate", nil),
		`highlander: child "migrate": ChildSpec.Service is nil; a child needs one`)
	mustRefuse(t, highlander.Run(t.Context(), nil, "migrate", fine),
		`highlander: child "migrate": the Cluster is nil; a singleton needs one`)
	mustMatch(t, highlander.Run(t.Context(), cluster, "", fine), highlander.ErrInvalidID)
}

func TestErrorsOfAcquireComeBack(t *testing.T) {
	for _, refusal := range []error{highlander.ErrClosed, highlander.ErrInvalidID, errors.New("the TTL is too short for ChildSpec.Shutdown")} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(newTimeline(), highlander.ChildSpec{Service: untilTold(nil, 0)})
			r.cluster.refuse = refusal
			err := r.Serve(t.Context())
			mustMatch(t, err, refusal)
			mustRefuse(t, err, `highlander: child "worker": acquire the lease: `+refusal.Error())
		})
	}
}

func TestClosedClusterEndsTheWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: untilTold(nil, 0)})
		_ = r.cluster.Close()
		mustMatch(t, r.returned(t), highlander.ErrClosed)
	})
}

func mustRefuse(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || err.Error() != want {
		t.Errorf("error is\n%v\nwant\n%s", err, want)
	}
}

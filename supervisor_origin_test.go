package highlander_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

func temporary(service highlander.Service) highlander.Child {
	return highlander.Child{Service: service, Restart: highlander.Temporary}
}

// A function that passes on an error is restarted three times, unless the error is the escalation
// of the tree that it has served.
func TestErrorThatPassesThroughAFunctionIsAnOrdinaryFailure(t *testing.T) {
	broken := oneForOne(highlander.ServiceFunc(failAtOnce))
	done := oneForOne(temporary(highlander.ServiceFunc(failAtOnce)))
	node := func() highlander.Cluster { return highlandertest.New().Node("a") }
	run := func(tree *highlander.Supervisor) highlander.ServiceFunc {
		return func(ctx context.Context) error { return highlander.Run(ctx, node(), "inner", tree.Serve) }
	}
	parents := map[string]func(highlander.Service) highlander.Service{
		"supervisor": func(s highlander.Service) highlander.Service { return oneForOne(s) },
		"singleton": func(s highlander.Service) highlander.Service {
			return highlander.Wrap(node(), highlander.ChildSpec{ID: "outer", Service: s})
		},
	}

	for name, test := range map[string]struct {
		serve highlander.ServiceFunc
		calls int
	}{
		"a tree that escalates":      {broken.Serve, 1},
		"a tree that is done":        {done.Serve, 4},
		"a dead temporary subtree":   {oneForOne(temporary(broken)).Serve, 4},
		"Run of a tree that fails":   {run(broken), 4},
		"Run of a tree that is done": {run(done), 4},
		"a singleton that gives up": {func(ctx context.Context) error {
			return highlander.Wrap(node(), highlander.ChildSpec{ID: "inner", Service: oneForOne(broken)}).Serve(ctx)
		}, 4},
		"a tree whose singleton has failed": {func(ctx context.Context) error {
			return oneForOne(highlander.Wrap(node(), highlander.ChildSpec{ID: "inner", Service: done}, highlander.WithReleaseWhenDone())).Serve(ctx)
		}, 4},
	} {
		for parentName, parent := range parents {
			t.Run(name+" under a "+parentName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					calls := 0
					_, err := serveFor(t, parent(highlander.ServiceFunc(func(ctx context.Context) error {
						calls++
						return fmt.Errorf("round: %w", test.serve(ctx))
					})), time.Hour)

					if mustMatch(t, err, highlander.ErrTooManyRestarts, errBoom); calls != test.calls {
						t.Errorf("the function was called %d times, want %d", calls, test.calls)
					}
				})
			})
		}
	}
}

func TestSingletonThatIsDoneHasNotGivenUpWhateverItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spec := highlander.ChildSpec{ID: "migrate", Service: oneForOne(failsAfter(0)), Restart: highlander.Temporary}
		migrate := highlander.Wrap(highlandertest.New().Node("a"), spec, highlander.WithReleaseWhenDone())
		_, err := serveFor(t, oneForOne(migrate), time.Hour)
		if mustMatch(t, err, errBoom); migrate.Status().Acquired != 1 {
			t.Errorf("it ran %d times, want once", migrate.Status().Acquired)
		}
	})
}

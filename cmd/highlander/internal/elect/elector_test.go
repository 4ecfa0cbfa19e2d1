package elect

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

// The tests of the command check the rules on real processes.

// timeToLead runs an elector until it leads or limit is up, and returns how long that took.
func timeToLead(t *testing.T, node highlander.Cluster, limit time.Duration) time.Duration {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), limit)
	defer stop()

	start, took := time.Now(), limit
	e := &Elector{
		Deadline: func(highlander.LeaseInfo) time.Time { return time.Now().Add(time.Hour) },
		Lead: func(context.Context) {
			took = time.Since(start)
			stop()
		},
		Log: suite.Logger(),
	}
	if err := highlander.Serve(ctx, node, "web", e.Serve, highlander.WithLogger(suite.Logger())); err != nil {
		t.Fatal(err)
	}
	return took
}

func TestOnlyACleanReleaseSparesTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		timeToLead(t, cluster.Node("a"), MaxYes/10)
		if took := timeToLead(t, cluster.Node("b"), time.Minute); took != MaxYes {
			t.Errorf("after a holder that was stopped while it waited, the next one leads after %v", took)
		}
		if took := timeToLead(t, cluster.Node("c"), time.Minute); took != 0 {
			t.Errorf("after a clean release, the next one leads after %v", took)
		}
	})
}

func TestCheckpointOfAnotherProgramIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		withLease := func(f func(context.Context, highlander.LeaseInfo) error) {
			err := highlander.Run(t.Context(), node, "web", func(ctx context.Context) error {
				lease, _ := highlander.FromContext(ctx)
				return f(ctx, lease)
			}, highlander.WithLogger(suite.Logger()))
			if err != nil {
				t.Fatal(err)
			}
		}

		withLease(func(ctx context.Context, lease highlander.LeaseInfo) error { return lease.Save(ctx, []byte("cursor")) })
		if took := timeToLead(t, node, time.Minute); took != MaxYes {
			t.Errorf("it leads after %v", took)
		}
		withLease(func(ctx context.Context, lease highlander.LeaseInfo) error {
			data, err := lease.Load(ctx)
			if string(data) != "cursor" {
				t.Errorf("the checkpoint is %q", data)
			}
			return err
		})
	})
}

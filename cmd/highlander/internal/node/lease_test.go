package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

func TestCommandIsKilledBeforeAnotherNodeMayStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 3 * time.Second
		if got := time.Until(Deadline(time.Now().Add(ttl), 0)); got != ttl-KillMargin {
			t.Errorf("with a lease that ends in %v, it may live for %v", ttl, got)
		}
		for left, want := range map[time.Duration]time.Duration{time.Second: time.Second - KillMargin, time.Minute: 1800 * time.Millisecond} {
			if got := time.Until(Deadline(time.Now().Add(left), DefaultPatience)); got != want {
				t.Errorf("with a quorum and a lease that ends in %v, it may live for %v, want %v", left, got, want)
			}
		}
		for patience, want := range map[time.Duration]time.Duration{
			time.Second:      1800 * time.Millisecond,
			DefaultPatience:  1800 * time.Millisecond,
			30 * time.Second: 28800 * time.Millisecond,
		} {
			if got := time.Until(Deadline(time.Time{}, patience)); got != want {
				t.Errorf("with a patience of %v, it may live for %v, want %v", patience, got, want)
			}
		}
	})
}

// stalledCluster grants leases that expire at a fixed time, and whose Confirm method takes confirmTime.
type stalledCluster struct {
	highlander.Cluster
	expires     time.Time
	confirmTime time.Duration
}

type stalledLease struct {
	highlander.Lease
	cluster *stalledCluster
}

func (c *stalledCluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := c.Cluster.Acquire(ctx, id, opts)
	return stalledLease{lease, c}, err
}

func (l stalledLease) Expires() time.Time { return l.cluster.expires }

func (l stalledLease) Confirm(context.Context) bool {
	time.Sleep(l.cluster.confirmTime)
	return true
}

// asChild calls test as the child of a singleton, in virtual time.
func asChild(t *testing.T, test func(context.Context, *stalledCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cluster := &stalledCluster{Cluster: highlandertest.New().Node("a")}
		suite.Must(t, highlander.Run(t.Context(), cluster, "id", func(ctx context.Context) error {
			test(ctx, cluster)
			return nil
		}, highlander.WithLogger(suite.Logger())))
	})
}

func TestFirstDeadlineIsOlderThanTheConfirmation(t *testing.T) {
	asChild(t, func(ctx context.Context, cluster *stalledCluster) {
		cluster.confirmTime = time.Second
		deadline := commandDeadline(ctx, DefaultPatience)
		if left, want := time.Until(deadline()), FrozenAfter(DefaultPatience)-time.Second; left != want {
			t.Errorf("the first deadline is in %v, want %v", left, want)
		}
		if left, want := time.Until(deadline()), FrozenAfter(DefaultPatience); left != want {
			t.Errorf("the second deadline is in %v, want %v", left, want)
		}
	})
}

func TestChildThatMissedItsDeadlineWaitsOnlyWhileItsLeaseIsUncertain(t *testing.T) {
	const lostAfter = time.Minute
	for name, test := range map[string]struct{ confirmTime, left, want time.Duration }{
		"in doubt":        {confirmTime: time.Second, left: time.Hour, want: time.Second},
		"renewed":         {left: time.Hour},
		"about to expire": {left: KillMargin, want: lostAfter},
	} {
		asChild(t, func(ctx context.Context, cluster *stalledCluster) {
			start := time.Now()
			cluster.confirmTime, cluster.expires = test.confirmTime, start.Add(test.left)
			ctx, cancel := context.WithTimeout(ctx, lostAfter)
			defer cancel()
			if AwaitLease(ctx); time.Since(start) != test.want {
				t.Errorf("%s: it has waited for %v, want %v", name, time.Since(start), test.want)
			}
		})
	}
}

package highlander_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"highlander"
	"highlander/highlandertest"
)

// plainCluster hides the optional interfaces of a cluster and its leases.
type plainCluster struct{ highlander.Cluster }

func (c plainCluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := c.Cluster.Acquire(ctx, id, opts)
	if err != nil {
		return nil, err
	}
	return struct{ highlander.Lease }{lease}, nil
}

func TestChildThatStopsSavesForTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, loaded := highlandertest.New(), make(chan string, 2)
		child := func(ctx context.Context) error {
			lease, _ := highlander.FromContext(ctx)
			data, err := lease.Load(ctx)
			if err != nil {
				return err
			}
			loaded <- string(data)
			<-ctx.Done()
			return lease.Save(context.WithoutCancel(ctx), []byte(lease.Node))
		}
		a := replica(t, c.Node("a"), child)
		replica(t, c.Node("b"), child)
		if err := a.Move(t.Context()); err != nil {
			t.Fatal(err)
		}
		if first, second := <-loaded, <-loaded; first != "" || second != "a#1" {
			t.Errorf("the children have loaded %q and %q", first, second)
		}
	})
}

func TestDrainingChildGetsMessagesAndLearnsOfALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, seen := highlandertest.New(), make(chan string)
		ctx, stop := context.WithCancel(t.Context())
		go func() {
			defer close(seen)
			_ = highlander.Run(ctx, c.Node("a"), "worker", func(ctx context.Context) error {
				lease, _ := highlander.FromContext(ctx)
				<-ctx.Done()
				seen <- <-lease.Messages()
				<-lease.Done()
				return nil
			})
		}()
		synctest.Wait()
		stop()
		if err := c.Node("b").(highlander.MessageSender).Send(t.Context(), "worker", "hello"); err != nil {
			t.Fatal(err)
		}
		if message := <-seen; message != "hello" {
			t.Errorf("the message is %q", message)
		}

		synctest.Wait()
		select {
		case <-seen:
			t.Fatal("Done is closed while the lease is held")
		default:
		}
		c.Expire("worker")
		<-seen
	})
}

func TestCheckpointNeedsALeaseThatHasOne(t *testing.T) {
	err := highlander.Run(t.Context(), plainCluster{highlandertest.New().Node("a")}, "worker", func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		if _, err := lease.Load(ctx); !errors.Is(err, errors.ErrUnsupported) || lease.Messages() != nil {
			t.Errorf("Load returns %v, and Messages %v", err, lease.Messages())
		}
		return lease.Save(ctx, nil)
	})
	mustMatch(t, err, errors.ErrUnsupported)

	outside, _ := highlander.FromContext(t.Context())
	mustMatch(t, outside.Save(t.Context(), nil), highlander.ErrNotHeld)
}

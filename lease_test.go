package highlander_test

import (
	"context"
	"testing"
	"testing/synctest"

	"highlander"
	"highlander/highlandertest"
)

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
		if err := c.Node("b").Send(t.Context(), "worker", "hello"); err != nil {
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

func TestCheckpointAndMessagesNeedALease(t *testing.T) {
	outside, _ := highlander.FromContext(t.Context())
	mustMatch(t, outside.Save(t.Context(), nil), highlander.ErrNotHeld)
	if outside.Messages() != nil {
		t.Error("there are messages outside of a child")
	}
}

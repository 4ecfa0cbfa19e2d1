package suture_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/thejerf/suture/v4"

	"highlander"
	"highlander/highlandertest"
)

// A tree of thejerf/suture runs on one node. It is built where it is served, because a
// suture.Supervisor can be served only once. It does not escalate: suture restarts a failing
// service for ever, and the tree stays on its node. A tree of Supervise would move.
func Example() {
	ctx, cancel := context.WithCancel(context.Background())
	running := make(chan struct{})
	service := highlander.ServiceFunc(func(ctx context.Context) error {
		running <- struct{}{}
		<-ctx.Done()
		return nil
	})
	reader, writer := service, service
	pair := highlander.ServiceFunc(func(ctx context.Context) error {
		sup := suture.New("pair", suture.Spec{Timeout: math.MaxInt64}) // wait for them, however long it takes
		sup.Add(reader)
		sup.Add(writer)
		return sup.Serve(ctx)
	})
	go func() {
		<-running
		<-running
		fmt.Println("both run")
		cancel()
	}()

	cluster := highlandertest.New()
	err := highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "pair", Service: pair}, highlander.WithBackoff(30*time.Second)).Serve(ctx)
	fmt.Println(errors.Is(err, highlander.ErrShutdown))
	// Output:
	// both run
	// true
}

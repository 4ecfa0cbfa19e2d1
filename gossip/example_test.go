package gossip_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"

	"highlander"
	"highlander/gossip"
)

// Two replicas of a program, here in one process: the first runs the worker, and
// when it stops the second does.
func ExampleJoin() {
	ctx := context.Background()
	one, err := gossip.Join(ctx, gossip.Config{Name: "one", Label: "example", Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer one.Close()
	two, err := gossip.Join(ctx, gossip.Config{Name: "two", Label: "example", Bind: "127.0.0.1:0", Join: []string{one.Addr()}})
	if err != nil {
		log.Fatal(err)
	}
	defer two.Close()

	started := make(chan string)
	worker := func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		name, _, _ := strings.Cut(lease.Node, "#") // without the random number
		select {
		case started <- name:
			<-ctx.Done()
		case <-ctx.Done():
		}
		return nil
	}

	var replicas sync.WaitGroup
	serve := func(cluster *gossip.Cluster) (stop context.CancelFunc) {
		ctx, stop := context.WithCancel(ctx)
		replicas.Go(func() { _ = highlander.Serve(ctx, cluster, "worker", worker) })
		return stop
	}
	stopOne := serve(one)
	fmt.Println(<-started, "runs the worker")
	stopTwo := serve(two)
	stopOne()
	fmt.Println(<-started, "runs the worker")
	stopTwo()
	replicas.Wait()
	// Output:
	// one runs the worker
	// two runs the worker
}

func ExampleParseURL() {
	cfg, err := gossip.ParseURL("gossip://127.0.0.1?join=node-1,node-2:7000&expect=3")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(cfg.Bind, cfg.Join, cfg.Expect)

	_, err = gossip.ParseURL("gossip://?expect=many")
	fmt.Println(err)
	// Output:
	// 127.0.0.1:7946 [node-1 node-2:7000] 3
	// gossip: cluster URL: expect=many: a number of nodes, 0 to 65535, is allowed
}

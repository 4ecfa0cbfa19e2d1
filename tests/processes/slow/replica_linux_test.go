package slow

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"highlander"
	"highlander/gossip"
)

// replicaEnv makes the test binary a replica. Its value is the cluster URL.
const replicaEnv = "HIGHLANDER_TEST_REPLICA"

// runReplica joins a cluster, and then obeys the lines of its standard input until that ends:
//
//	serve ID N   wrap a child that has N computing goroutines
//	exhaust      lower the limit of file descriptors to zero
//	recover      raise it again
//
// It prints "joined", "started ID", "stopped ID", and "did ORDER", and logs to standard error.
func runReplica(url string) error {
	cfg, err := gossip.ParseURL(url)
	if err != nil {
		return err
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	cluster, err := gossip.Join(context.Background(), cfg)
	if err != nil {
		return err
	}
	fmt.Println("joined")

	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		switch words := strings.Fields(orders.Text()); words[0] {
		case "serve":
			goroutines, _ := strconv.Atoi(words[2])
			single := highlander.Wrap(cluster, highlander.ChildSpec{ID: words[1], Service: computingChild(words[1], goroutines)})
			go func() { panic(single.Serve(context.Background())) }() // it ends with the process
		case "exhaust":
			err = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max})
		case "recover":
			err = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
		}
		if err != nil {
			return err
		}
		fmt.Println("did", orders.Text())
	}
	return nil
}

func computingChild(id string, goroutines int) highlander.ServiceFunc {
	return func(ctx context.Context) error {
		fmt.Println("started", id)
		defer fmt.Println("stopped", id)

		var stop atomic.Bool
		var result atomic.Int64
		var computing sync.WaitGroup
		for range goroutines {
			computing.Go(func() {
				for !stop.Load() {
					result.Store(compute())
				}
			})
		}
		<-ctx.Done()
		stop.Store(true)
		computing.Wait()
		return nil
	}
}

func compute() (sum int64) {
	for i := range int64(100_000) {
		sum += i * i
	}
	return sum
}

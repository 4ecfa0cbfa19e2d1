package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
)

// Two replicas serve the same worker. When the first one shuts down, the second takes over.
func ExampleServe() {
	cluster := highlandertest.New() // in a program: highlander.Open
	started := make(chan string)
	replica := func(name string) (shutDown func() error) {
		sendMail := func(ctx context.Context) error {
			started <- name
			<-ctx.Done()
			return nil
		}

		ctx, cancel := context.WithCancel(context.Background())
		served := make(chan error)
		go func() { served <- highlander.Serve(ctx, cluster.Node(name), "mailer", sendMail) }()
		return func() error {
			cancel()
			return <-served
		}
	}

	shutDownA := replica("a")
	fmt.Println(<-started, "sends mail")
	shutDownB := replica("b")
	fmt.Println("a ends with", shutDownA())
	fmt.Println(<-started, "sends mail")
	fmt.Println("b ends with", shutDownB())
	// Output:
	// a sends mail
	// a ends with <nil>
	// b sends mail
	// b ends with <nil>
}

// A reader and a writer run together on one replica. The reader keeps failing, so the replica gives
// the tree up, and another one would take over. To keep retrying instead, serve the singleton in a
// supervisor, as the next example does, or give it WithBackoff.
func ExampleSupervise() {
	cluster := highlandertest.New().Node("a") // in a program: highlander.Open
	reader := highlander.ServiceFunc(func(context.Context) error {
		fmt.Println("the reader fails")
		return errors.New("no such volume")
	})
	writer := highlander.ServiceFunc(func(ctx context.Context) error {
		<-ctx.Done()
		fmt.Println("the writer stops")
		return nil
	})

	tree := highlander.Supervise(highlander.OneForAll, highlander.Child{Name: "reader", Service: reader}, writer)
	tree.MaxRestarts = 1
	backoff := highlander.WithBackoff(0) // so that the example ends; a program would pass 30*time.Second
	pipeline := highlander.Wrap(cluster, highlander.ChildSpec{ID: "pipeline", Service: tree}, backoff)
	fmt.Println(pipeline.Serve(context.Background()))
	// Output:
	// the reader fails
	// the writer stops
	// the reader fails
	// the writer stops
	// highlander: too many restarts of child "pipeline/reader": more than 1 within 5s; the last failure: no such volume
}

// A supervisor holds the singletons and jobs of a program, in place of an errgroup.
func ExampleSupervise_program() {
	cluster := highlandertest.New().Node("a") // in a program: highlander.Open
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	relaying := make(chan struct{})
	relay := highlander.ServiceFunc(func(ctx context.Context) error {
		close(relaying)
		<-ctx.Done()
		fmt.Println("the relay stops")
		return nil
	})
	report := func(context.Context) error {
		<-relaying
		fmt.Println("the report runs")
		stop() // in a program: SIGTERM
		return nil
	}

	app := highlander.Supervise(highlander.OneForOne,
		highlander.Wrap(cluster, highlander.ChildSpec{ID: "relay", Service: relay}),
		cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "@every 1s", Run: report}),
	)
	fmt.Println(app.Serve(ctx))
	// Output:
	// the report runs
	// the relay stops
	// <nil>
}

// Every replica serves the same job, and one of them starts each tick.
func Example_scheduledJob() {
	cluster := highlandertest.New().Node("a") // in a program: highlander.Open
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	report := func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		fmt.Println(lease.ID, "runs in zone", cron.TickOf(ctx).Location())
		stop() // in a program: SIGTERM
		return nil
	}

	job := cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "@every 1s", Run: report})
	if err := highlander.Supervise(highlander.OneForOne, job).Serve(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: report runs in zone UTC
}

// A consumer saves its cursor after each message. The next holder goes on from there, and repeats
// a message only if its predecessor died before the save.
func ExampleLeaseInfo_Save() {
	messages := []string{"one", "two", "three", "four"}
	consumeTwo := func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		saved, err := lease.Load(ctx)
		if err != nil {
			return err
		}
		cursor, _ := strconv.Atoi(string(saved)) // zero the first time

		for _, message := range messages[cursor : cursor+2] {
			fmt.Println(lease.Node, "handles", message)
			cursor++
			if err := lease.Save(ctx, []byte(strconv.Itoa(cursor))); err != nil {
				return err
			}
		}
		return nil
	}

	cluster := highlandertest.New() // in a program: highlander.Open
	for _, name := range []string{"a", "b"} {
		if err := highlander.Run(context.Background(), cluster.Node(name), "consumer", consumeTwo); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// a#1 handles one
	// a#1 handles two
	// b#1 handles three
	// b#1 handles four
}

// Two replicas of a program wrap the same child. One runs it; when that one
// ends, the other takes over.
func ExampleWrap() {
	cluster := highlandertest.New() // in a program: highlander.Open
	started := make(chan string)
	program := func(name string) (stop func()) {
		worker := highlander.ServiceFunc(func(ctx context.Context) error {
			started <- name
			<-ctx.Done()
			fmt.Println(name, "cleans up")
			return nil
		})
		singleton := highlander.Wrap(cluster.Node(name), highlander.ChildSpec{ID: "worker", Service: worker}, highlander.WithBackoff(30*time.Second))

		ctx, cancel := context.WithCancel(context.Background())
		served := make(chan error)
		go func() { served <- singleton.Serve(ctx) }()
		return func() {
			cancel()
			<-served
		}
	}

	stopA := program("a")
	fmt.Println(<-started, "runs")
	stopB := program("b")
	stopA()
	fmt.Println(<-started, "runs")
	stopB()
	// Output:
	// a runs
	// a cleans up
	// b runs
	// b cleans up
}

// A job that must not run on two nodes at once.
func ExampleRun() {
	cluster := highlandertest.New()
	err := highlander.Run(context.Background(), cluster.Node("a"), "migrate-schema", func(ctx context.Context) error {
		fmt.Println("migrating")
		return nil
	})
	fmt.Println(err)
	// Output:
	// migrating
	// <nil>
}

// register stands for a store that keeps the largest token seen and refuses
// smaller ones: a column in a table, a condition on a write.
type register struct {
	token uint64
	value string
}

func (r *register) write(token uint64, value string) error {
	if token < r.token {
		return fmt.Errorf("token %d is older than %d", token, r.token)
	}
	r.token, r.value = token, value
	return nil
}

// A node is frozen and another takes over. When the first one wakes, its child
// does not know yet; the fencing token keeps it from doing harm.
func ExampleLeaseInfo_Token() {
	var store register
	cluster := highlandertest.New()
	leases := make(chan highlander.LeaseInfo)
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error)
	serve := func(node string) {
		child := highlander.ServiceFunc(func(ctx context.Context) error {
			lease, _ := highlander.FromContext(ctx)
			leases <- lease
			<-ctx.Done()
			return nil
		})
		s := highlander.Wrap(cluster.Node(node), highlander.ChildSpec{ID: "writer", Service: child}, highlander.WithBackoff(30*time.Second))
		go func() { served <- s.Serve(ctx) }()
	}
	serve("a")
	first := <-leases
	serve("b")
	cluster.Freeze("a")
	second := <-leases

	fmt.Println(second.Node, store.write(second.Token(), "from b"))
	fmt.Println(first.Node, store.write(first.Token(), "from a"))
	fmt.Println(store.value)

	cancel()
	<-served
	<-served
	// Output:
	// b#1 <nil>
	// a#1 token 1 is older than 2
	// from b
}

// The child says where it can be reached; every node can ask.
func ExampleCluster_lookup() {
	cluster := highlandertest.New()
	ctx, cancel := context.WithCancel(context.Background())
	ready := make(chan struct{})
	child := highlander.ServiceFunc(func(ctx context.Context) error {
		close(ready)
		<-ctx.Done()
		return nil
	})
	s := highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "api", Service: child, Meta: "10.0.0.7:8080"}, highlander.WithBackoff(30*time.Second))
	served := make(chan error)
	go func() { served <- s.Serve(ctx) }()
	<-ready

	other := cluster.Node("b")
	holder, err := other.Lookup(ctx, "api")
	fmt.Println(holder.Node, "at", holder.Meta, err)

	cancel()
	<-served
	_, err = other.Lookup(context.Background(), "api")
	fmt.Println(errors.Is(err, highlander.ErrNotHeld))
	// Output:
	// a#1 at 10.0.0.7:8080 <nil>
	// true
}

// A child that is stuck is stopped and started again: on another node if one waits, else here.
func ExampleWithHealthCheck() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var stuck atomic.Bool
	runs := 0
	worker := highlander.ServiceFunc(func(ctx context.Context) error {
		runs++
		if runs == 1 {
			stuck.Store(true)
			defer stuck.Store(false)
		} else {
			stop()
		}
		<-ctx.Done()
		fmt.Println(context.Cause(ctx))
		return nil
	})
	check := func(context.Context) error {
		if stuck.Load() {
			return errors.New("no progress")
		}
		return nil
	}

	cluster := highlandertest.New()
	_ = highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "worker", Service: worker},
		highlander.WithHealthCheck(highlander.HealthCheck{Check: check, Interval: 10 * time.Millisecond}),
		highlander.WithBackoff(30*time.Second),
	).Serve(ctx)
	// Output:
	// highlander: the child is unhealthy
	// highlander: shutdown
}

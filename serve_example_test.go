package highlander_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"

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
	pipeline := highlander.Wrap(cluster, highlander.ChildSpec{ID: "pipeline", Service: tree})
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

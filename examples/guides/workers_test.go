package guides

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

func serveMailer(ctx context.Context, cluster highlander.Cluster, sendBatch func(context.Context) error) error {
	var lastRound atomic.Int64 // in Unix time
	sendMail := func(ctx context.Context) error {
		for ctx.Err() == nil {
			lastRound.Store(time.Now().Unix())
			if err := sendBatch(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	check := func(context.Context) error {
		if idle := time.Since(time.Unix(lastRound.Load(), 0)); idle > time.Minute {
			return fmt.Errorf("no progress for %v", idle)
		}
		return nil
	}

	return highlander.Serve(ctx, cluster, "mailer", sendMail,
		highlander.WithHealthCheck(highlander.HealthCheck{Check: check, Interval: 10 * time.Second}),
		highlander.WithExitOnOverrun(),
	)
}

func TestAWorkerThatHangsMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, batches := highlandertest.New(), make(chan string, 10)
		for _, name := range []string{"a", "b"} {
			start(t, func(ctx context.Context) error {
				return serveMailer(ctx, cluster.Node(name), func(ctx context.Context) error {
					batches <- name
					<-ctx.Done()
					return nil
				})
			})
		}

		time.Sleep(89 * time.Second)
		expect(t, batches, "a")
		time.Sleep(2 * time.Second)
		expect(t, batches, "b")
	})
}

func TestAWorkerThatKeepsFailingIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, started := highlandertest.New().Node("a"), make(chan bool, 10)
		outageEnd := time.Now().Add(time.Hour)
		sendMail := func(ctx context.Context) error {
			if time.Now().Before(outageEnd) {
				return errors.New("the database is down")
			}
			started <- true
			<-ctx.Done()
			return nil
		}
		start(t, func(ctx context.Context) error {
			return highlander.Serve(ctx, cluster, "mailer", sendMail, highlander.WithBackoff(2*time.Minute))
		})

		time.Sleep(time.Hour + 2*time.Minute)
		expect(t, started, true)
	})
}

func sendBatch(ctx context.Context, write func(token uint64) error) error {
	lease, _ := highlander.FromContext(ctx)
	return write(lease.Token())
}

func TestALaterHolderWritesAHigherToken(t *testing.T) {
	cluster := highlandertest.New()
	var highest uint64
	write := func(token uint64) error {
		if token <= highest {
			return fmt.Errorf("token %d follows %d", token, highest)
		}
		highest = token
		return nil
	}

	for _, name := range []string{"a", "b"} {
		err := highlander.Run(t.Context(), cluster.Node(name), "mailer", func(ctx context.Context) error { return sendBatch(ctx, write) })
		if err != nil {
			t.Error(err)
		}
	}
}

func migrateFirst(ctx context.Context, cluster highlander.Cluster, migrate func(context.Context) error) error {
	if err := highlander.Run(ctx, cluster, "migrate", migrate); err != nil {
		return fmt.Errorf("migrate the schema: %w", err)
	}
	return nil
}

func backUpUnlessRunning(ctx context.Context, cluster highlander.Cluster, backUp func(context.Context) error) error {
	err := highlander.Run(ctx, cluster, "backup", backUp, highlander.WithMaxWait(0))
	if errors.Is(err, highlander.ErrHeld) {
		return nil // it is already running
	}
	return err
}

func TestWorkThatEndsRunsInTurnOrIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, runs := highlandertest.New(), make(chan string, 10)
		startOnTwoNodes := func(run func(context.Context, highlander.Cluster, func(context.Context) error) error) {
			for _, name := range []string{"a", "b"} {
				start(t, func(ctx context.Context) error {
					return run(ctx, cluster.Node(name), func(context.Context) error {
						runs <- name
						time.Sleep(time.Minute)
						return nil
					})
				})
			}
		}

		startOnTwoNodes(migrateFirst)
		expect(t, runs, "a")
		time.Sleep(time.Hour)
		expect(t, runs, "b")

		startOnTwoNodes(backUpUnlessRunning)
		time.Sleep(time.Hour)
		expect(t, runs, "a")
	})
}

func stepDown(ctx context.Context, cluster highlander.Cluster, id string) error {
	holder, err := cluster.Lookup(ctx, id)
	if err != nil {
		return err // ErrNotHeld if the id has no holder
	}
	if holder.Node != cluster.Node() {
		return nil // another replica is the holder
	}
	return cluster.Move(ctx, id, "")
}

func TestOnlyTheHolderStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, started := highlandertest.New(), make(chan string, 10)
		startReplica := func(name string) {
			start(t, func(ctx context.Context) error {
				return highlander.Serve(ctx, cluster.Node(name), "mailer", func(ctx context.Context) error {
					started <- name
					<-ctx.Done()
					return nil
				})
			})
		}
		stepDownOn := func(name string) error { return stepDown(t.Context(), cluster.Node(name), "mailer") }

		if err := stepDownOn("a"); !errors.Is(err, highlander.ErrNotHeld) {
			t.Errorf("without a holder, stepDown returned %v, want ErrNotHeld", err)
		}
		startReplica("a")
		if stepDownOn("a") == nil {
			t.Error("stepDown succeeded without a standby")
		}
		startReplica("b")
		suite.Must(t, stepDownOn("b"))
		expect(t, started, "a")

		suite.Must(t, stepDownOn("a"))
		expect(t, started, "b")
		suite.Must(t, stepDownOn("b"))
		expect(t, started, "a")
	})
}

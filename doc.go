// Package highlander runs a worker, a supervision tree or a scheduled job on one replica of a
// program at a time. When that replica stops, crashes or keeps failing, another one takes over.
//
// Every replica runs the same code:
//
//	package main
//
//	import (
//		"context"
//		"log"
//		"os"
//		"os/signal"
//		"syscall"
//		"time"
//
//		"highlander"
//		_ "highlander/postgres"
//	)
//
//	func main() {
//		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//		defer stop()
//
//		cluster, err := highlander.Open(ctx, os.Getenv("DATABASE_URL"))
//		if err != nil {
//			log.Fatal(err)
//		}
//		defer cluster.Close()
//
//		if err := highlander.Serve(ctx, cluster, "mailer", sendMail); err != nil {
//			log.Fatal(err)
//		}
//	}
//
//	// sendMail runs on one replica, until its context ends.
//	func sendMail(ctx context.Context) error {
//		for {
//			select {
//			case <-time.After(time.Second):
//				log.Print("sending mail")
//			case <-ctx.Done():
//				return nil
//			}
//		}
//	}
//
// The replica that runs the work, which is called the child, holds the lease of its id ("mailer").
// The others wait for that lease. Most programs need five names:
//
//   - [Open] returns the cluster that grants leases.
//   - [Serve] keeps a function running on one replica.
//   - [Wrap] does that for a [Service], with settings, status and metrics: it returns a [Singleton].
//     Outside of a supervisor, give it [WithBackoff].
//   - [Supervise] makes one service of several, which may come and go.
//   - [FromContext] gives the child its lease, for the fencing token and the checkpoint.
//
// For work that has an end, such as a migration, there is [Run].
//
// # Clusters
//
// Leases are kept by a server that you already have: see packages [highlander/postgres],
// [highlander/mysql], [highlander/redis], [highlander/etcd], [highlander/nats] and
// [highlander/kubernetes], each a module of its own, and [highlander/store] for any other. A replica
// that cannot reach the server stops its child before its lease expires. So a netsplit starts no
// second child, as long as only one primary accepts writes.
//
// Package [highlander/gossip] needs no server: the replicas find each other. During a netsplit each
// side runs the child, unless the nodes have a quorum.
//
// Package [highlander/memory] is a cluster of one process, for a program that runs as a single
// instance. Package [highlander/highlandertest] simulates several nodes, for tests.
//
// # Scheduled jobs
//
// Package [highlander/cron] starts each tick of a schedule on one replica, and records the runs that
// failed, were interrupted or were missed:
//
//	report := cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "30 2 * * *", Run: writeReport})
//	if err := highlander.Supervise(highlander.OneForOne, report).Serve(ctx); err != nil {
//		log.Fatal(err)
//	}
//
// Package [highlander/cron/jobset] does the same for jobs that come and go, such as the rows of a table.
//
// # Supervision trees
//
// A [Supervisor] restarts its children as in Erlang and Elixir. As the child of a singleton, the
// whole tree runs on one replica. If one of its children keeps failing, it moves to another:
//
//	tree := highlander.Supervise(highlander.OneForAll, reader, writer)
//	pipeline := highlander.Wrap(cluster, highlander.ChildSpec{ID: "pipeline", Service: tree})
//
// At the top of a program, a supervisor holds the singletons, the jobs, and the services that run on
// every replica. Packages [highlander/metrics] and [highlander/ui] take it whole, for Prometheus and
// for probes:
//
//	app := highlander.Supervise(highlander.OneForOne, pipeline, report, webServer)
//	if err := app.Serve(ctx); err != nil {
//		log.Fatal(err)
//	}
//
// Add the service of package [highlander/notify] to get a message when a singleton or job fails.
//
// A service that keeps failing there ends the program. If it depends on a database, give it
// [Child.Backoff], so that the program survives a restart of that database:
//
//	highlander.Child{Service: cache, Backoff: 30 * time.Second}
//
// # Stopping a child
//
// A child runs until its context ends, cleans up, and returns. Its lease is released only after it
// has returned. [context.Cause] says why it has to stop:
//
//   - [ErrShutdown]: the program ends, or a supervisor restarts the child. The lease is still held.
//   - [ErrMoved]: another replica is to run the child. The lease is still held.
//   - [ErrUnhealthy]: the child has failed its health checks. The lease is still held.
//   - [ErrLeaseLost]: the lease is about to expire, or gone. Another child may start soon.
//   - [ErrConflict]: a netsplit has healed, and the child of the other side goes on.
//
// All of them match ErrShutdown and [context.Canceled] with [errors.Is].
//
// A goroutine cannot be killed. A child that takes longer than [ChildSpec.Shutdown] is reported, and
// waited for while its lease lasts. Once the lease has ended too, Serve returns [ErrOverrun], and the
// program must exit. [WithExitOnOverrun] ends the process before another node may start the child.
//
// # Fencing tokens and checkpoints
//
// A process can be frozen at any moment, and wake up after another one has taken over. Where that
// must do no harm, send [LeaseInfo.Token] with every write, and have the receiver refuse a token
// that is smaller than one it has seen.
//
// A child can leave up to 2 KiB, such as a cursor, for its successor: see [LeaseInfo.Save] and
// [LeaseInfo.Load].
//
// # Failures
//
// A child that returns an error or panics is restarted. If it keeps failing, it moves to another
// replica: see [ChildSpec.MaxRestarts]. These options cover more:
//
//   - [WithBackoff] retries with growing pauses instead of giving up, so that the replicas outlast an
//     outage of the child's database. [Serve] and the singletons in a [Supervisor] have it by default.
//   - [WithHealthCheck] stops a child that hangs, and starts it on another replica.
//   - [WithEligibility] keeps a replica that cannot run the child from getting the lease.
//
// # Placement
//
// By default the replica that has waited longest, or any replica, is next. [WithPriority] and
// [WithPriorityNewest] rank the replicas, [WithPreempt] moves the child back to a preferred one, and
// [WithSpread] distributes many ids evenly.
package highlander

// Package highlander runs a child exactly once in a cluster. Every replica of
// a program wraps the same child; one replica runs it, the others wait and take
// over when that replica stops.
//
//	sup.Add(highlander.Wrap(cluster, highlander.ChildSpec{ID: "worker", Service: worker}))
//
// The cluster is where leases come from: package highlander/gossip embeds one in
// the program, with no infrastructure; packages highlander/postgres, mysql, etcd,
// kubernetes, nats and redis, each a module of its own, use a server that you run,
// and package highlander/store any other; package highlander/highlandertest has one
// in memory, for tests.
//
// # What a child does
//
// A child runs until its context ends, cleans up, and returns. Its lease is
// kept until it has returned, so that no other node starts the child before
// that. context.Cause says why it has to stop:
//
//   - ErrShutdown: the program ends. The lease is still held.
//   - ErrMoved: another node is to run the child. The lease is still held.
//   - ErrUnhealthy: the child has failed its health checks. The lease is still held.
//   - ErrConflict: a netsplit healed, and the other side's child goes on. It runs
//     while this one cleans up.
//   - ErrLeaseLost: the lease is about to run out, or gone. Another child may
//     start soon: be quick.
//
// All of them match ErrShutdown with errors.Is.
//
// A goroutine cannot be killed. If a child takes longer than ChildSpec.Shutdown,
// Serve waits for it, and reports it in the log and as EventOverrun. If the
// lease is lost or the child is unhealthy, WithExitOnOverrun ends the process instead.
//
// A process can be frozen, or cut off, at any moment, and wake up after another
// has taken over. Where that must not do harm, send the fencing token with
// every write: see LeaseInfo.Token. In SQL, store it in a bigint column.
//
// # Failing and hung children
//
// A child that fails is restarted. If it keeps failing, it moves to another node, and
// if it fails too fast, Serve returns ErrTooManyRestarts: see ChildSpec.MaxRestarts.
// Most long-running children want one or more of these options:
//
//   - WithBackoff retries with growing pauses instead of returning, so that the
//     replicas outlast an outage of the child's database.
//   - WithHealthCheck stops a child that hangs, and starts it on another node.
//   - WithEligibility keeps a node that cannot run the child out of the queue.
//
// # Which node runs the child
//
// By default the node that has waited longest, or any node, is next. WithPriority and
// WithPriorityNewest rank the nodes, WithPreempt moves the child back to a preferred
// one, and WithSpread evens out many ids.
//
// # Checkpoints
//
// A child can leave up to 2 KiB, such as a cursor, for the next one: see LeaseInfo.Save
// and LeaseInfo.Load.
//
// # How Serve ends
//
// When its context has ended, the child has returned and its lease is released,
// Serve returns an error that matches ErrShutdown. Every other error is a failure:
//
//	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//	defer stop()
//	if err := singleton.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
//		return err
//	}
//
// # Supervisors as children
//
// A *suture.Supervisor has the shape of a Service, but it can be served only
// once: when it stops, it forgets its services. A child is run again after each
// failure and each loss, so Wrap refuses a bare supervisor; build it where it is
// served, as below. A struct that embeds one has the same flaw. By default a
// supervisor also gives up on services that do not stop within ten seconds, and
// returns while they run; set a large Timeout, so that it waits for them:
//
//	highlander.ServiceFunc(func(ctx context.Context) error {
//		sup := suture.New("pair", suture.Spec{Timeout: math.MaxInt64})
//		sup.Add(one)
//		sup.Add(two)
//		return sup.Serve(ctx)
//	})
//
// Singletons themselves go into any supervisor, or an errgroup, as they are:
// Serve may be called again after it has returned. The Timeout of a supervisor of
// singletons must be longer than their ChildSpec.Shutdown, for the same reason.
package highlander

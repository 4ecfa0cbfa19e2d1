// Command schedulers runs a scheduler on one of its replicas, with the library that its
// argument names:
//
//	schedulers cron      a schedule of robfig/cron
//	schedulers gocron    a whole scheduler of go-co-op/gocron
//	schedulers asynq     the Scheduler of hibiken/asynq; it needs Redis at localhost:6379
//	schedulers suture    a supervision tree of thejerf/suture
//
// Copy main and the child for your library: they do not need each other.
//
// At a take-over a tick may be missed: one that was due while nobody had the lease. And a
// tick may come twice, once on each replica, if the take-over fell into it, their clocks
// differ or the network was split. So give each tick a key, the time that it was planned for,
// and write the key together with what the tick does, in a column that is unique.
//
// Each child makes a new scheduler when it starts: one that was stopped has forgotten its
// jobs, or cannot be started again. And it returns when the jobs that run have ended: until
// then no other replica takes over.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/hibiken/asynq"
	"github.com/robfig/cron/v3"
	"github.com/thejerf/suture/v4"

	"highlander"
	"highlander/gossip"
)

func main() {
	children := map[string]highlander.ServiceFunc{"cron": runCron, "gocron": runGocron, "asynq": runAsynq, "suture": runSuture}
	if len(os.Args) != 2 || children[os.Args[1]] == nil {
		log.Fatal("usage: schedulers cron|gocron|asynq|suture")
	}
	id := os.Args[1]

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	cluster, err := gossip.Join(ctx, gossip.Config{})
	if err != nil {
		log.Fatal(err)
	}
	child := highlander.ChildSpec{ID: id, Service: children[id]}
	err = highlander.Wrap(cluster, child, highlander.WithBackoff(30*time.Second)).Serve(ctx)
	cluster.Close()
	if !errors.Is(err, highlander.ErrShutdown) {
		log.Fatal(err)
	}
}

func tick(planned time.Time) {
	fmt.Println("tick", planned.UTC().Format(time.RFC3339))
}

func runCron(ctx context.Context) error {
	c := cron.New(cron.WithSeconds())
	var job cron.EntryID
	job, err := c.AddFunc("* * * * * *", func() { tick(c.Entry(job).Prev) })
	if err != nil {
		return err
	}
	c.Start()
	<-ctx.Done()
	<-c.Stop().Done()
	return nil
}

func runGocron(ctx context.Context) error {
	// Jobs are told to stop by their context. By default gocron gives up on them after ten
	// seconds; another replica would then run its own beside them.
	scheduler, err := gocron.NewScheduler(gocron.WithStopTimeout(time.Hour))
	if err != nil {
		return err
	}
	defer scheduler.Shutdown()
	job := func(context.Context) { tick(time.Now().Round(time.Second)) } // it starts soon after the planned time
	if _, err := scheduler.NewJob(gocron.CronJob("* * * * * *", true), gocron.NewTask(job)); err != nil {
		return err
	}
	scheduler.Start()
	<-ctx.Done()
	return nil
}

// runAsynq only puts tasks into the queue. Workers (asynq.NewServer) may run on every
// replica, as before.
func runAsynq(ctx context.Context) error {
	scheduler := asynq.NewScheduler(asynq.RedisClientOpt{Addr: "localhost:6379"}, &asynq.SchedulerOpts{
		PostEnqueueFunc: func(task *asynq.TaskInfo, err error) {
			if err != nil {
				log.Print("the task is not in the queue: ", err)
				return
			}
			fmt.Println("tick", task.ID)
		},
	})
	// Unique refuses a second task for a second only: the worker needs the key all the same.
	// @every begins anew at each take-over: for a job of each night, write "0 3 * * *".
	if _, err := scheduler.Register("@every 2s", asynq.NewTask("report", nil), asynq.Unique(time.Second)); err != nil {
		return err
	}
	if err := scheduler.Start(); err != nil {
		return err
	}
	<-ctx.Done()
	scheduler.Shutdown()
	return nil
}

func runSuture(ctx context.Context) error {
	// By default a supervisor gives up on services that take ten seconds to stop; another
	// replica would then run its own beside them.
	//
	// suture does not escalate: a service that keeps failing stays on this replica. A tree of
	// highlander.Supervise moves.
	supervisor := suture.New("tree", suture.Spec{Timeout: math.MaxInt64})
	supervisor.Add(highlander.ServiceFunc(everySecond))
	return supervisor.Serve(ctx)
}

// everySecond is a service of the tree. It begins with the tick of the current second, which the
// replica before may have done.
func everySecond(ctx context.Context) error {
	for planned := time.Now().Truncate(time.Second); ; planned = planned.Add(time.Second) {
		select {
		case <-time.After(time.Until(planned)):
			tick(planned)
		case <-ctx.Done():
			return nil
		}
	}
}

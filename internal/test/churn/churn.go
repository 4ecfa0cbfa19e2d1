// Package churn checks how much memory a node keeps for jobs that were added, run and removed. The
// tests of each store call it.
package churn

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
	"highlander/store"
)

const (
	warmUpJobs   = 20 // they grow the buffers of the clients
	measuredJobs = 150
	workers      = 16

	// maxBytesPerJob is twice what a node needs for the three records that stay a week (the job's id, state
	// and checkpoint) if its store also caches them, as one that polls does.
	maxBytesPerJob = 8000
)

// Open is the function Open of a store's package.
type Open func(url string, opts ...store.Option) (*store.Cluster, error)

// Test fails if the live heap grows by more than the records of the removed jobs. One node runs the
// jobs, and another only watches. The cluster at url must be empty. Test measures the whole process,
// so t must not be parallel.
func Test(t *testing.T, open Open, url string) {
	c := start(t, open, url)
	c.runAndRemove(warmUpJobs)
	before := suite.LiveHeap()
	c.runAndRemove(measuredJobs)
	perJob := (suite.LiveHeap() - before) / measuredJobs / int64(len(c.nodes))

	t.Logf("each removed job keeps %d bytes in each node", perJob)
	if perJob > maxBytesPerJob {
		t.Errorf("at most %d bytes are allowed", maxBytesPerJob)
	}
}

// cluster has workers that stay, and jobs that come and go. Both run on its first node.
type cluster struct {
	t       *testing.T
	nodes   [2]*store.Cluster
	workers []highlander.Lease
	jobs    *highlander.Supervisor
	added   int // jobs so far
}

func start(t *testing.T, open Open, url string) *cluster {
	c := &cluster{t: t, jobs: highlander.Supervise(highlander.OneForOne)}
	for i := range c.nodes {
		node, err := open(url, store.WithTTL(time.Minute), store.WithLogger(suite.Logger()))
		suite.Must(t, err)
		t.Cleanup(func() { _ = node.Close() })
		c.nodes[i] = node
	}

	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	for i := range workers {
		lease, err := c.nodes[0].Acquire(ctx, fmt.Sprint("worker-", i), highlander.AcquireOptions{})
		suite.Must(t, err)
		c.workers = append(c.workers, lease)
	}
	c.awaitOnlyWorkers(c.nodes[1]) // a node does not watch before its first call

	served := make(chan error, 1)
	go func() { served <- c.jobs.Serve(t.Context()) }()
	t.Cleanup(func() { suite.Must(t, <-served) })
	return c
}

// runAndRemove runs new jobs one after the other, and returns when all nodes have forgotten them.
func (c *cluster) runAndRemove(jobs int) {
	for range jobs {
		c.added++
		c.runAndRemoveJob(fmt.Sprint("job-", c.added))
	}
	for _, node := range c.nodes {
		c.awaitOnlyWorkers(node)
	}
}

func (c *cluster) runAndRemoveJob(id string) {
	ctx, cancel := context.WithTimeout(c.t.Context(), suite.Timeout)
	defer cancel()
	ran := make(chan error, 1)
	job := cron.Job{ID: id, Schedule: "@reboot", Logger: suite.Logger(), Run: func(ctx context.Context) error {
		ran <- c.saveWithWorkers(ctx)
		return nil
	}}

	suite.Must(c.t, c.jobs.Add(cron.Wrap(c.nodes[0], job)))
	select {
	case err := <-ran:
		suite.Must(c.t, err)
	case <-ctx.Done():
		c.t.Fatalf("%s has not run", id)
	}
	suite.Must(c.t, c.jobs.Remove(ctx, id))
}

// saveWithWorkers saves the small checkpoint of a job and the large checkpoints of all workers at
// once, so that the node writes them in one batch. A node that keeps the batch alive for the sake
// of the job's record keeps far more than that record.
func (c *cluster) saveWithWorkers(ctx context.Context) error {
	job, _ := highlander.FromContext(ctx)
	if _, err := job.Load(ctx); err != nil { // the first Save would otherwise take two writes
		return err
	}

	errs := make([]error, workers+1)
	var saving sync.WaitGroup
	for i, worker := range c.workers {
		saving.Go(func() { errs[i] = worker.Save(ctx, make([]byte, highlander.MaxCheckpointLen)) })
		if i == workers/2 {
			saving.Go(func() { errs[workers] = job.Save(ctx, []byte("cursor")) })
		}
	}
	saving.Wait()
	return errors.Join(errs...)
}

func (c *cluster) awaitOnlyWorkers(node *store.Cluster) {
	ctx, cancel := context.WithTimeout(c.t.Context(), suite.Timeout)
	defer cancel()
	for {
		report, err := node.Inspect(ctx)
		if err != nil {
			c.t.Fatalf("waiting until only the workers are listed: %v", err)
		}
		if len(report.IDs) == workers {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

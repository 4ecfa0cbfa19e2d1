package gossip_test

import (
	"context"
	"sync"
	"testing"

	"highlander/gossip"
	"highlander/internal/crontab/engine"
	"highlander/internal/test/suite"
)

// serveCrontab serves the crontab "shop", whose job sends the name of the node at each take-over.
func (w *world) serveCrontab(t *testing.T, c *gossip.Cluster, ran chan<- string) {
	set := engine.New(c, engine.Config{Name: "shop", Logger: w.log})
	set.Update([]engine.Job{{ID: "job", Schedule: "@reboot", Run: func(ctx context.Context) error {
		select {
		case ran <- c.Node():
		case <-ctx.Done():
		}
		return nil
	}}})

	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		if err := set.Serve(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// joinWithBadDisk starts a node that cannot save the state of the job of serveCrontab.
func (w *world) joinWithBadDisk(t *testing.T, name string) *gossip.Cluster {
	dir := t.TempDir()
	first := w.joinWith(dir, "first")
	acquire(t, first, "shop/job")
	suite.Must(t, first.Close())
	blockWrites(t, dir, "shop_job")
	return w.joinWith(dir, name)
}

func TestCrontabLeavesANodeWhoseDiskFails(t *testing.T) {
	t.Parallel()
	w, ran := newFolderWorld(t), make(chan string)
	bad := w.joinWithBadDisk(t, "bad")
	w.serveCrontab(t, bad, ran)
	w.awaitLog("run could not start", 1)

	good := w.joinWith(t.TempDir(), "good", bad)
	w.serveCrontab(t, good, ran)
	if node := receive(t, ran, "a run"); node != good.Node() {
		t.Errorf("the job has run on %s", node)
	}
}

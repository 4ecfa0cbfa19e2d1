package churn

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
	"highlander/store"
)

const (
	purgedIDs    = 1000
	shortWeek    = 5 * time.Second
	purgeTimeout = 5 * time.Minute

	// maxBytesPerPurgedID allows for maps and buffers that keep their size. A node's entry for an id is larger.
	maxBytesPerPurgedID = 500
)

// TestPurge fails unless forgotten ids leave the server and the memory of the nodes after a shortened week. One
// node uses the ids, and another only watches. Its conditions are those of [Test].
func TestPurge(t *testing.T, open Open, url string) {
	ctx, cancel := context.WithTimeout(t.Context(), purgeTimeout)
	defer cancel()
	join := func() *store.Cluster {
		node, err := open(url, store.WithLogger(suite.Logger()))
		suite.Must(t, err)
		t.Cleanup(func() { _ = node.Close() })
		hooks.NodeOf(node).Retention = shortWeek
		_, err = node.Holders(ctx) // a node does not watch before its first call
		suite.Must(t, err)
		return node
	}
	nodes := []*store.Cluster{join(), join()}
	suite.Must(t, useAndForget(ctx, nodes[0], "warm-up"))
	before := suite.LiveHeap()
	bytesPerID := func() int64 { return (suite.LiveHeap() - before) / purgedIDs / int64(len(nodes)) }

	errs := make([]error, workers)
	var working sync.WaitGroup
	for worker := range workers {
		working.Go(func() {
			for i := worker; i < purgedIDs && errs[worker] == nil; i += workers {
				errs[worker] = useAndForget(ctx, nodes[0], fmt.Sprint("id-", i))
			}
		})
	}
	working.Wait()
	suite.Must(t, errors.Join(errs...))

	t.Logf("each forgotten id keeps %d bytes in each node", bytesPerID())
	for bytesPerID() > maxBytesPerPurgedID {
		if ctx.Err() != nil {
			t.Fatalf("each id still keeps %d bytes", bytesPerID())
		}
		time.Sleep(time.Second)
	}
	t.Logf("each purged id keeps %d bytes in each node", bytesPerID())

	lease, err := join().Acquire(ctx, "id-0", highlander.AcquireOptions{})
	suite.Must(t, err)
	if data, err := lease.Load(ctx); err != nil || len(data) > 0 {
		t.Errorf("a purged id returns with a checkpoint of %d bytes, and error %v", len(data), err)
	}
}

func useAndForget(ctx context.Context, node *store.Cluster, id string) error {
	lease, err := node.Acquire(ctx, id, highlander.AcquireOptions{})
	if err != nil {
		return err
	}
	if err := errors.Join(lease.Save(ctx, make([]byte, highlander.MaxCheckpointLen)), lease.Release(ctx)); err != nil {
		return err
	}
	return node.Forget(ctx, id)
}

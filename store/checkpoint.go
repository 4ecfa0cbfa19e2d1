package store

import (
	"context"
	"fmt"

	"highlander"
	"highlander/internal/hooks"
	"highlander/store/internal/leasing"
)

// Save implements highlander.Lease. A checkpoint is as durable as the server; where a
// fail-over loses it, a surviving node puts back the newest one that it has seen.
func (l *clusterLease) Save(ctx context.Context, data []byte) error {
	return l.save(ctx, hooks.MainSlot, data)
}

// Load implements highlander.Lease.
func (l *clusterLease) Load(ctx context.Context) ([]byte, error) { return l.load(ctx, hooks.MainSlot) }

// SaveForJob implements [hooks.Lease].
func (l *clusterLease) SaveForJob(ctx context.Context, data []byte) error {
	return l.save(ctx, hooks.JobSlot, data)
}

// LoadForJob implements [hooks.Lease].
func (l *clusterLease) LoadForJob(ctx context.Context) ([]byte, error) {
	return l.load(ctx, hooks.JobSlot)
}

func (l *clusterLease) save(ctx context.Context, slot hooks.Slot, data []byte) error {
	if err := hooks.ValidateCheckpoint(data); err != nil {
		return err
	}
	data = append([]byte(nil), data...) // the loop may read it after an error
	_, err := l.operate(ctx, func() leasing.OperationID { return l.cluster.node.Save(l.claim, slot, data) })
	return err
}

func (l *clusterLease) load(ctx context.Context, slot hooks.Slot) ([]byte, error) {
	return l.operate(ctx, func() leasing.OperationID { return l.cluster.node.Load(l.claim, slot) })
}

// operate calls start in the goroutine of loop, and waits until that operation has completed.
func (l *clusterLease) operate(ctx context.Context, start func() leasing.OperationID) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	c := l.cluster
	completed := make(chan leasing.Completion, 1)
	var op leasing.OperationID
	if err := c.call(func() {
		op = start()
		c.operations[op] = completed
	}); err != nil {
		return nil, errLostByClose
	}

	select {
	case done := <-completed:
		return done.Data, done.Err
	case <-c.closing:
		return nil, errLostByClose
	case <-ctx.Done():
		c.post(c.ctx, func() {
			c.node.Abandon(l.claim, op)
			delete(c.operations, op)
		})
		return nil, context.Cause(ctx)
	}
}

var errLostByClose = fmt.Errorf("%w: %w", highlander.ErrLeaseLost, highlander.ErrClosed)

func (c *Cluster) completeOperations(completions []leasing.Completion) {
	for _, done := range completions {
		if completed, ok := c.operations[done.Operation]; ok {
			completed <- done
			delete(c.operations, done.Operation)
		}
	}
}

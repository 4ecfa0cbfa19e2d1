package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// A job of a named crontab has no standby of its own, because only the holder of the crontab's name
// lease serves it. So it cannot leave a node with a bad disk by itself. When a job backs off
// because of this node's disk, the whole crontab moves instead. Other failures of a job do not move
// the crontab while the node is eligible, because they would recur on the next node, and each move
// stops the runs of all jobs.

// handOverInterval is the minimum time between two moves away from one node for disk errors. It
// keeps the crontab from moving constantly when the disks of all nodes are full.
const handOverInterval = time.Minute

// diskErrors passes disk errors from the jobs' singletons to the nameHolder. It has a buffer of
// one, and further errors are dropped.
type diskErrors chan error

// observe is the observer of each job's singleton. It forwards the error of a back-off that a disk
// error has caused.
func (d diskErrors) observe(e highlander.Event) {
	if e.Kind != highlander.EventBackoff || !errors.As(e.Err, new(hooks.DiskError)) {
		return
	}
	select {
	case d <- fmt.Errorf("job %q: %w", e.ID, e.Err):
	default:
	}
}

// leaveBadDisk returns the error that hands the crontab over to another node. It returns nil if no
// standby waits, or if the crontab has left this node recently. The caller need not retry then,
// because the job's singleton sends its disk error again at each back-off.
func (h *nameHolder) leaveBadDisk(ctx context.Context, cause error) error {
	if time.Since(h.set.handedOverAt) < handOverInterval || !h.anotherNodeWaits(ctx) {
		return nil
	}
	h.set.handedOverAt = time.Now()
	return hooks.HandOverError{Err: cause}
}

func (h *nameHolder) anotherNodeWaits(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	holder, err := h.set.cluster.Lookup(ctx, h.set.Name)
	return err == nil && holder.Next != ""
}

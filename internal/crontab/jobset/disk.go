package jobset

import (
	"context"
	"errors"
	"fmt"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// No other node waits for a job of a named set, so a job cannot get away from a bad disk by itself.
// When it backs off because of this node's disk, the whole set moves. Other failures of a job do
// not move the set while the node is eligible: they would recur on the next node, and each move stops
// the runs of all jobs.

// handOverInterval is the least time between two such moves from one node. All disks may be full.
const handOverInterval = time.Minute

// diskErrors passes the errors of jobs that back off to the holder of the name. It has room for one.
type diskErrors chan error

// observe is the observer of the jobs' singletons.
func (d diskErrors) observe(e highlander.Event) {
	if e.Kind != highlander.EventBackoff || !errors.As(e.Err, new(hooks.DiskError)) {
		return
	}
	select {
	case d <- fmt.Errorf("job %q: %w", e.ID, e.Err):
	default:
	}
}

// leaveBadDisk returns the error that hands the set over, or nil if it stays for now. The job
// reports its error again after each back-off.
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

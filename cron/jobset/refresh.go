package jobset

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// refresher asks the holder of a set to list its jobs. It has one request under way at a time, because an id has room
// for only one message. A request serves all calls that were waiting when it began.
type refresher struct {
	cluster highlander.Cluster
	id      string

	begun    atomic.Uint64 // the number of the latest request
	turn     chan struct{} // a lock that is held during a request; it guards the fields below
	answered uint64        // the number of the latest request that the holder has answered
	listErr  error         // the answer to that request
}

func newRefresher(c highlander.Cluster, id string) *refresher {
	return &refresher{cluster: c, id: id, turn: make(chan struct{}, 1)}
}

func (r *refresher) refresh(ctx context.Context) error {
	tooEarly := r.begun.Load()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	if r.answered <= tooEarly {
		number := r.begun.Add(1)
		listErr, err := r.request(ctx)
		if err != nil {
			return err
		}
		r.answered, r.listErr = number, listErr
	}
	return r.listErr
}

// request returns the holder's answer, or an error if it has got none.
func (r *refresher) request(ctx context.Context) (listErr, err error) {
	key := cronline.RefreshKey(rand.Uint32())
	send := func() error { return r.cluster.Send(ctx, r.id, key.Message()) }
	err = cronline.SendUntil(ctx, send, func() bool {
		report, _ := r.cluster.Inspect(ctx) // after an error, it has no ids
		i := slices.IndexFunc(report.IDs, func(id highlander.IDStatus) bool { return id.ID == r.id })
		if i < 0 {
			return false
		}
		reply, found := cronline.ListingOf(report.IDs[i].Checkpoint).ReplyTo(key)
		if reply.Failed {
			listErr = errors.New("Set.List has failed on the holder")
			if failure := report.IDs[i].Failure; failure != nil {
				listErr = errors.New(failure.Error)
			}
		}
		return found
	})
	return listErr, err
}

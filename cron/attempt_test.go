package cron

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// fakePinner records whether it is pinned. If it refuses, it acts like a lease that has been asked to move.
type fakePinner struct {
	refuses bool
	pinned  atomic.Bool
}

func (p *fakePinner) Pin() bool { p.pinned.Store(!p.refuses); return !p.refuses }
func (p *fakePinner) Unpin()    { p.pinned.Store(false) }

// fakePinCluster has leases that are pinned through a fakePinner.
type fakePinCluster struct {
	highlander.Cluster
	pinner *fakePinner
}

func (c fakePinCluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	lease, err := c.Cluster.Acquire(ctx, id, opts)
	if err != nil {
		return nil, err
	}
	return fakePinLease{lease, c.pinner}, nil
}

type fakePinLease struct {
	highlander.Lease
	pinner *fakePinner
}

func (l fakePinLease) Pin() bool { return l.pinner.Pin() }
func (l fakePinLease) Unpin()    { l.pinner.Unpin() }

// movingLine is the line of a crontab that has been asked to move.
type movingLine struct{ standalone }

func (movingLine) Pin() bool { return false }

// Placement asks for a move while the tick of 01:00 is being saved, and the holder's context ends a
// second later. A run that started in between would be stopped after Job.Drain.
func TestTickIsLeftToTheNextHolderIfAMoveComesBeforeThePin(t *testing.T) {
	for name, crontabMoves := range map[string]bool{"the job moves": false, "its crontab moves": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				pinner := &fakePinner{refuses: !crontabMoves}
				job := Job{ID: "job", Schedule: "@hourly", Logger: slog.New(slog.DiscardHandler)}
				job.Run = func(ctx context.Context) error { w.noteStart(ctx, "a"); return nil }
				stop := w.start("a", func(ctx context.Context, node highlander.Cluster) {
					if crontabMoves {
						ctx = cronline.WithLine[Job](ctx, movingLine{standalone{lifetime: ctx}})
					}
					_ = Wrap(fakePinCluster{node, pinner}, job).Serve(ctx)
				})
				w.serve("b", Job{})

				w.until("1h1s")
				if pinner.pinned.Load() {
					w.t.Error("the job is pinned without a run")
				}
				stop()
				w.until("1h1m")
				w.expect("b 01:00+1s", "01:00 succeeded")
			})
		})
	}
}

package node

import (
	"context"
	"io/fs"
	"sync"
	"time"

	"highlander/internal/base/retry"
)

const (
	// calmTime without throttling shows that there is CPU time to spare. The kernel counts throttling
	// once in a period, which is 100 ms by default.
	calmTime = 300 * time.Millisecond

	// maxStartTime keeps runs that compute for hours from holding up the others for that long.
	maxStartTime = time.Minute
)

// startPacer lets a run count as starting while it computes on a node that is at its CPU limit.
//
// A crontab starts only a few runs at a time. But if each start made room for the next, commands that
// compute would pile up, and some dozens of them starve a node with a quarter of a core. At the limit,
// more of them at once would not finish any sooner. Commands that first wait and then compute can still
// pile up; only --max-runs prevents that.
type startPacer struct {
	root   fs.FS
	limits []cpuLimit // as they were when the node started

	mu          sync.Mutex
	throttled   int       // periods
	throttledAt time.Time // when that count was first seen
}

func newStartPacer(root fs.FS) *startPacer {
	return &startPacer{root: root, limits: readCPULimits(root)}
}

// await returns when a run that has just begun no longer counts as starting, or when ctx ends.
func (p *startPacer) await(ctx context.Context, isBusy func() bool) {
	ctx, cancel := context.WithTimeout(ctx, maxStartTime)
	defer cancel()
	pauses := retry.Backoff{First: 50 * time.Millisecond, Max: 500 * time.Millisecond}
	for p.isAtLimit() {
		if !retry.Sleep(ctx, pauses.Next()) || !isBusy() {
			return
		}
	}
}

func (p *startPacer) isAtLimit() bool {
	var throttled int
	for _, limit := range p.limits {
		throttled += limit.throttledPeriods(p.root)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if throttled > p.throttled {
		p.throttled, p.throttledAt = throttled, time.Now()
	}
	return time.Since(p.throttledAt) < calmTime
}

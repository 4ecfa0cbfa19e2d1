package highlander

import (
	"context"
	"sync"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

// If two programs use one id, one of them never runs its child. The status cannot find that out by itself, because a
// report names only one standby of an id, and a hint has no room for all ids of a node. So each node publishes its
// program, and a standby that has waited for long compares that with the holder's, and publishes the ids that differ.

// rivalWatches has the watch of each node that waits for an id.
var rivalWatches = struct {
	sync.Mutex // also guards rivalWatch.waits
	byNode     map[*hooks.Node]*rivalWatch
}{byNode: map[*hooks.Node]*rivalWatch{}}

// rivalWatch is one goroutine for all waits of a node, which may be 100,000.
type rivalWatch struct {
	waits   map[*Singleton]time.Time // when each wait began
	stop    context.CancelFunc
	stopped chan struct{}
}

// beginWait notes that s waits for its lease, until endWait is called.
func (s *Singleton) beginWait() {
	node := hooks.NodeOf(s.cluster)
	node.PublishProgram()

	rivalWatches.Lock()
	defer rivalWatches.Unlock()
	w := rivalWatches.byNode[node]
	if w == nil {
		ctx, stop := context.WithCancel(context.Background())
		w = &rivalWatch{waits: map[*Singleton]time.Time{}, stop: stop, stopped: make(chan struct{})}
		rivalWatches.byNode[node] = w
		go w.run(ctx, s.cluster)
	}
	w.waits[s] = time.Now()
}

func (s *Singleton) endWait() {
	node := hooks.NodeOf(s.cluster)
	rivalWatches.Lock()
	w := rivalWatches.byNode[node]
	delete(w.waits, s)
	isLast := len(w.waits) == 0
	if isLast {
		delete(rivalWatches.byNode, node)
	}
	rivalWatches.Unlock()

	if isLast {
		w.stop()
		<-w.stopped
	}
}

func (w *rivalWatch) run(ctx context.Context, c Cluster) {
	defer close(w.stopped)
	defer hooks.NodeOf(c).SetContested(nil)
	for retry.Sleep(ctx, hooks.DeployTime) {
		inspecting, cancel := context.WithTimeout(ctx, time.Minute)
		if report, err := c.Inspect(inspecting); err == nil {
			hooks.NodeOf(c).SetContested(w.heldByRivals(report, c.Node()))
		}
		cancel()
	}
}

// heldByRivals returns the ids that the node self has awaited for long, and that another program holds. A short wait,
// as for a lock that two programs share on purpose, does not count.
func (w *rivalWatch) heldByRivals(report Report, self string) (ids []string) {
	programs, awaited := map[string]string{}, map[string]bool{}
	for _, m := range report.Members {
		programs[m.Node] = hooks.ParseHint(m.Hint).Program
	}
	rivalWatches.Lock()
	for s, since := range w.waits {
		if time.Since(since) >= hooks.DeployTime/2 {
			awaited[s.spec.ID] = true
		}
	}
	rivalWatches.Unlock()

	for _, id := range report.IDs {
		if awaited[id.ID] && hooks.AreRivals(programs[id.Holder.Node], programs[self]) {
			ids = append(ids, id.ID)
		}
	}
	return ids
}

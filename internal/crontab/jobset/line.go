package jobset

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// line is one job of a group, and the gate through which the job takes its ticks. A closed line
// stops its scheduler as soon as no run pins it.
type line struct {
	group     *group
	scheduler *cron.Scheduler
	stop      context.CancelCauseFunc // of the scheduler
	changed   chan struct{}
	released  chan struct{} // closed when the scheduler has returned
	index     atomic.Int64  // of the job in its set; the queue reads it

	mu      sync.Mutex
	left    sync.Cond // entered has become false
	spec    cronline.Spec[cron.Job]
	closed  bool
	entered bool
	pinned  bool // by a run
	busy    bool // the job had a run, or something to save, when it last left
	stopped bool

	readyToRename bool // the line has closed because its job is idle, and is to take a new id
}

var _ cronline.Line[cron.Job] = (*line)(nil)

func newLine(g *group, scheduler *cron.Scheduler, stop context.CancelCauseFunc) *line {
	l := &line{group: g, scheduler: scheduler, stop: stop, changed: make(chan struct{}, 1), released: make(chan struct{})}
	l.left.L = &l.mu
	return l
}

// open replaces the job and lets it take ticks. It reports false if the job needs a new line, because
// this one has stopped. A line that is handed over is never replaced under its former id, which would
// repeat the run of @reboot: the group's holder has been notified, and gives the job its new id.
func (l *line) open(job Job, join *cronline.Join) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return l.readyToRename && job.hasFormerID()
	}

	l.index.Store(int64(job.index))
	if l.closed || l.spec.Job == nil {
		l.group.queue.announce(l, unknownRuns())
	}
	l.closed, l.readyToRename = false, false
	l.spec.Job = &job.Job
	l.spec.Origin = job.origin
	if join != nil {
		l.spec.Join = join
	}
	notify(l.changed)
	return true
}

// close keeps the job from entering again, and reports whether that is the first call since open.
func (l *line) close() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	wasOpen := l.isOpenLocked()
	l.closed, l.readyToRename = true, false
	l.group.queue.announce(l, nil)
	l.stopIfIdle()
	return wasOpen
}

func (l *line) stopIfIdle() {
	if l.closed && !l.entered && !l.pinned {
		l.stopped = true
		l.stop(nil)
	}
}

// shutDown closes the line and stops its scheduler. Runs get their time to drain.
func (l *line) shutDown(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed, l.readyToRename, l.stopped = true, false, true
	l.stop(cause)
}

// awaitLeave returns when the job has saved and started the tick that it was taking, if any. That
// ends with the job's lease at the latest.
func (l *line) awaitLeave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.entered {
		l.left.Wait()
	}
}

// awaitReleaseIfIdle waits until the job of a closed line has released its lease, unless it has a run.
// Only then does the cluster have the failure of its last run, which a successor inherits.
func (l *line) awaitReleaseIfIdle(ctx context.Context) {
	l.mu.Lock()
	isIdle := l.stopped && !l.busy
	l.mu.Unlock()
	if isIdle {
		select {
		case <-l.released:
		case <-ctx.Done():
		}
	}
}

func (l *line) isOpen() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isOpenLocked()
}

// isOpenLocked counts a line that is handed over as open, so that only the owner of the group changes
// the result. The job may hand its line over at any time.
func (l *line) isOpenLocked() bool { return !l.closed || l.readyToRename }

// hasJoined reports whether the line is open, and its job has saved the last cronline.Join.
func (l *line) hasJoined() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isOpenLocked() && l.spec.Join == nil
}

func (l *line) isReadyToRename() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.readyToRename
}

func (l *line) hasStopped() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stopped
}

func (l *line) positionOf(tick time.Time) position {
	return position{tick: tick, index: l.index.Load()}
}

// The remaining methods implement [cronline.Line].

func (l *line) Spec() cronline.Spec[cron.Job] {
	l.mu.Lock()
	defer l.mu.Unlock()
	spec := l.spec
	spec.Paused = l.group.paused.Load()
	return spec
}

func (l *line) Joined(join *cronline.Join) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if join != nil && join == l.spec.Join {
		l.spec.Join = nil
		notify(l.group.changed)
	}
}

func (l *line) Enter() bool {
	isHeld := l.group.lease.isHeld()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entered = isHeld && !l.closed
	if l.entered {
		l.group.queue.keepValid(l)
	}
	return l.entered
}

func (l *line) Leave(idle bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entered, l.busy = false, !idle
	l.left.Broadcast()
	if idle && l.spec.Origin.NewID != "" && !l.closed {
		l.closed, l.readyToRename = true, true
		notify(l.group.changed)
	}
	l.stopIfIdle()
}

func (l *line) Announce(runs []cronline.AnnouncedRun, waiting bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed { // one that is handed over keeps its place until it is opened under its new id
		l.group.queue.announce(l, runs)
	}
	if !waiting {
		l.group.queue.leave(l)
	}
}

func (l *line) DelayForEarlierRuns(tick time.Time) time.Duration {
	if l.group.set.Name == "" { // its jobs may be on any node
		return 0
	}
	return l.group.queue.delayFor(l, tick)
}

func (l *line) TakeSlot(tick time.Time) cronline.Slot { return l.group.queue.takeSlot(l, tick) }

func (l *line) Pin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pinned = l.group.pin()
	return l.pinned
}

func (l *line) Unpin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pinned {
		l.group.unpin()
	}
	l.pinned = false
	l.stopIfIdle()
}

func (l *line) AttemptFailed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.group.set.Name != "" && !l.closed { // only then is a check certain to follow
		l.group.queue.countFailure()
	}
	notify(l.group.failed)
}

func (l *line) Changed() <-chan struct{}  { return l.changed }
func (l *line) Lifetime() context.Context { return l.group.set.lifetime }

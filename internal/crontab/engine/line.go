package engine

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"highlander/cron"
	"highlander/internal/crontab/cronline"
)

// line is the crontab's handle on one job, and implements [cronline.Line] for it. A line is open
// while its job may start runs for due ticks, and is closed to forbid that, for example when the
// job is removed from the crontab. A closed line stops the job's scheduler as soon as the job is
// not handling a tick, and has no run other than @reboot.
type line struct {
	group     *group
	scheduler *cron.Scheduler
	stop      context.CancelCauseFunc // cancels the context of the scheduler
	changed   chan struct{}
	released  chan struct{} // closed when the scheduler has returned, and so has released its lease
	index     atomic.Int64  // the job's position in the crontab; atomic because the queue reads it
	slots     atomic.Int64  // how many of the queue's slots the job uses: one for each command other than @reboot
	slotFreed chan struct{} // signaled when slots has decreased

	mu      sync.Mutex
	left    sync.Cond // signaled when entered becomes false
	spec    cronline.Spec[cron.Job]
	closed  bool
	entered bool // the job is handling its ticks, between Enter and Leave
	pinned  bool // the job has a run other than @reboot, between Pin and Unpin
	busy    bool // at its last Leave, the job had an unfinished run or unsaved changes
	stopped bool
	cause   error // with which stopIfIdle stops the scheduler

	passedFor time.Time // when the latest run that has passed the node's check was due

	// readyToRename is true if an edit has changed the job's id, and the job has finished its runs
	// under the former id. The job then starts no more runs under the former id (closed is true
	// too), and the nameHolder serves it under its new id.
	readyToRename bool
}

var _ cronline.Line[cron.Job] = (*line)(nil)

func newLine(g *group, scheduler *cron.Scheduler, stop context.CancelCauseFunc) *line {
	l := &line{group: g, scheduler: scheduler, stop: stop, changed: make(chan struct{}, 1), released: make(chan struct{})}
	l.slotFreed = make(chan struct{}, 1)
	l.left.L = &l.mu
	l.spec.IsCommand = g.set.List == nil
	return l
}

// open updates the job's settings and lets it start runs. It reports false if the job's scheduler
// has already been stopped, so that the caller has to create a new line.
//
// The exception is a scheduler that was stopped because the job is about to change its id
// (readyToRename), if job still has the former id. A new scheduler for that id would repeat the run
// of an @reboot job, so open reports true and does nothing. The nameHolder has already been
// notified, and will serve the job under its new id.
func (l *line) open(job Job, join *cronline.Join) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return l.readyToRename && job.hasFormerID()
	}

	l.index.Store(int64(job.index))
	isStarting := l.closed || l.spec.Job == nil
	if isStarting {
		l.group.queue.announce(l, unknownRuns())
	}
	// A job reads its settings before each attempt, so most of the thousands of jobs of a set can sleep on.
	if isStarting || l.spec.IsCommand || !hasSameTicks(*l.spec.Job, job.Job) {
		notify(l.changed)
	}
	l.closed, l.readyToRename, l.spec.IsUnlisted = false, false, false
	l.spec.Job = new(job.Job)
	l.spec.Origin, l.spec.DateZone, l.spec.ListedBefore = job.origin, job.DateZone, job.listedBefore
	l.spec.Invalid = job.invalid
	if join != nil {
		l.spec.Join = join
	}
	return true
}

func hasSameTicks(a, b cron.Job) bool {
	return a.Schedule == b.Schedule && a.Custom == nil && b.Custom == nil && a.Zone.String() == b.Zone.String()
}

// unlist tells the job that its set no longer has it. The caller then closes l.
func (l *line) unlist() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.spec.IsUnlisted = true
	notify(l.changed)
}

// close keeps the job from starting further runs, and returns what isOpen returned before the call.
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
		l.stop(l.cause)
	}
}

// shutDown keeps the job from starting further runs, and cancels its scheduler's context with
// cause, even during a run. After a shutdown or a move, runs get Job.Drain to finish.
func (l *line) shutDown(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed, l.readyToRename, l.stopped = true, false, true
	l.stop(cause)
}

// shutDownAfterCommands keeps the job from starting further runs, and calls shutDown when its
// commands have ended or hold up a tick, or when the node stops serving the crontab. It does not
// block. Background processes are not waited for, because they may never end.
func (l *line) shutDownAfterCommands(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed, l.readyToRename, l.cause = true, false, cause
	heldUp := l.heldUpTick()
	l.group.set.serving.Go(func() {
		for l.slots.Load() > 0 {
			select {
			case <-l.slotFreed:
			case <-heldUp:
				l.shutDown(cause)
				return
			case <-l.Lifetime().Done():
				l.shutDown(nil)
				return
			}
		}
		l.shutDown(cause)
	})
}

// isRunning reports whether the job has a command or a background process or, if isReboot is true,
// whether it has a run.
func (l *line) isRunning(isReboot bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return isReboot && l.busy || l.pinned || l.slots.Load() > 0
}

// heldUpTick returns a channel that receives a value when a job with Overlap has a tick that the failed check
// keeps it from starting. Without Overlap, that tick would be skipped anyway. The caller holds l.mu.
func (l *line) heldUpTick() <-chan time.Time {
	job := l.spec.Job
	if !job.Overlap {
		return nil
	}
	since := time.Now()
	if failedAt := l.group.check.failedAt.Load(); failedAt != nil {
		since = failedAt.Add(-checkGrace) // the check may have run for this job's tick
	}
	if l.passedFor.After(since) {
		since = l.passedFor
	}
	if tick := parseSchedule(job.Schedule, job.Zone).Next(since); !tick.IsZero() {
		return time.After(time.Until(tick))
	}
	return nil
}

// awaitLeave blocks until the job has saved and started the tick that it is handling, if any. The
// wait ends at the latest when the job's lease does.
func (l *line) awaitLeave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.entered {
		l.left.Wait()
	}
}

// awaitReleaseIfIdle waits until a job that was removed from the crontab has released its lease. It
// returns at once if the job still has a run or unsaved changes. The job that replaces it has to
// inherit the failure of its last run, and only after the release is that failure certain to be
// stored in the cluster.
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

// isOpenLocked reports whether the job may start runs, or has stopped doing so only in order to
// change its id (readyToRename). The second case is included because the job's goroutine can set
// readyToRename at any time, and the goroutine that owns the group relies on the result changing
// only through its own calls. The caller must hold l.mu.
func (l *line) isOpenLocked() bool { return !l.closed || l.readyToRename }

func (l *line) hasJoined() bool { return l.isOpen() && l.hasSavedJoin() }

// hasSavedJoin reports whether the job has applied and saved the [cronline.Join] that it got when it
// was added to the crontab, if it got one.
func (l *line) hasSavedJoin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.spec.Join == nil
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
	spec.Pause, spec.Suspended = *l.group.pause.Load(), l.group.isCheckFailing()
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
	l.entered = isHeld && !l.closed && !l.group.hasEnded.Load()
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
	// Ignore the announcement of a job that may start no more runs. If the job is only changing its
	// id, its previous announcement stays until it is served under the new id, so that other jobs'
	// late runs still wait for it.
	if !l.closed {
		l.group.queue.announce(l, runs)
	}
	if !waiting {
		l.group.queue.leave(l)
	}
}

func (l *line) DelayForEarlierRuns(tick time.Time) time.Duration {
	if !l.group.set.ordersLateRuns() {
		return 0
	}
	return l.group.queue.delayFor(l, tick)
}

func (l *line) DroppedBefore(tick time.Time) string {
	if !l.group.set.ordersLateRuns() {
		return ""
	}
	return l.group.queue.droppedBefore(l, tick)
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

func (l *line) CheckNode(due time.Time) bool {
	if l.group.check != nil && !l.group.check.passesFor(due) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passedFor = due
	return true
}

func (l *line) AttemptFailed() {
	if check := l.group.check; check != nil {
		check.lastPass.Store(nil)
		notify(l.group.failed)
	}
}

func (l *line) Changed() <-chan struct{}  { return l.changed }
func (l *line) Lifetime() context.Context { return l.group.set.lifetime }

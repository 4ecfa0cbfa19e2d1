package jobset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

const (
	// nameShutdownTime is the name's ChildSpec.Shutdown. It is shorter than that of any command, so that
	// an outage which the jobs survive does not end the name's lease.
	nameShutdownTime = 400 * time.Millisecond

	// nameDrainTime is how long a planned stop may take in addition: the jobs save their last ticks,
	// and then the name its roster.
	nameDrainTime = 10 * time.Second

	// requestTimeout limits a round of retirements, and the last save.
	requestTimeout = 5 * time.Second

	firstRetry    = 50 * time.Millisecond
	retryInterval = time.Second
)

func (s *Set) wrapName() *highlander.Singleton {
	spec := highlander.ChildSpec{ID: s.Name, Service: hooks.JobService{Job: nameService{s}}, Shutdown: nameShutdownTime}
	options := []highlander.Option{highlander.WithLogger(s.Logger), highlander.WithBackoff(retry.MaxChildBackoff)}
	return highlander.Wrap(s.cluster, spec, append(options, s.Options...)...)
}

// nameService is the child of the name's singleton.
type nameService struct{ set *Set }

// DrainTime implements [hooks.Job].
func (nameService) DrainTime() time.Duration { return nameDrainTime }

// Serve serves the jobs during one lease of the name.
func (n nameService) Serve(ctx context.Context, control hooks.Control) error {
	inspector, ok := n.set.cluster.(highlander.Inspector)
	if !ok {
		return fmt.Errorf("%w: a named crontab needs a cluster that is a highlander.Inspector", errors.ErrUnsupported)
	}

	lease, _ := highlander.FromContext(ctx)
	badDisk := make(diskErrors, 1)
	options := []highlander.Option{highlander.WithObserver(badDisk.observe)}
	h := &nameHolder{
		group:      newGroup(ctx, n.set, nameLease{Pinner: control.Pinner, lease: lease}, options),
		badDisk:    badDisk,
		messages:   lease.Messages(),
		inspector:  inspector,
		state:      control.State,
		isLost:     control.IsLost,
		checkNode:  control.CheckEligibility,
		log:        n.set.Logger.With("id", lease.ID, "node", lease.Node),
		successors: map[string]successor{},
		closed:     map[string]bool{},
	}
	if err := h.hold(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

// nameLease is the setLease of a named set.
type nameLease struct {
	hooks.Pinner
	lease highlander.LeaseInfo
}

func (n nameLease) isHeld() bool { return hooks.IsHeld(n.lease) }

// nameHolder serves the jobs during one lease of the name. The goroutine of hold owns its fields.
type nameHolder struct {
	*group
	inspector highlander.Inspector
	state     hooks.Checkpointer
	isLost    func(id string) bool
	checkNode func(context.Context) error // for eligibility
	log       *slog.Logger
	badDisk   diskErrors
	messages  <-chan string

	saved      joinedJobs           // as in the checkpoint
	savedPause bool                 // as in the checkpoint
	version    []Job                // the active one
	jobs       []Job                // version, with the ids under which its lines are served now
	successors map[string]successor // by the id of the removed job
	closed     map[string]bool      // the ids that this holder has removed, until they are retired
	pauses     retry.Backoff        // between attempts to retire jobs
}

// successor is a job that replaces a removed job. The removed job is not retired until its successor
// has joined, so that another holder could still derive the successor's starting point from it.
type successor struct {
	job  Job
	join *cronline.Join // not nil while the job waits for the run of the removed job to stop
}

// hold returns when ctx has ended or the set cannot go on here, and no job can take another tick.
func (h *nameHolder) hold(ctx context.Context) error {
	data, err := h.state.Load(ctx)
	if err != nil {
		return err
	}
	if h.saved, err = decodeJoinedJobs(data); err != nil {
		return err
	}
	h.savedPause = cronline.IsPaused(data)
	h.paused.Store(h.savedPause)

	var failedCheck error
	defer func() { h.end(cmp.Or(context.Cause(ctx), failedCheck)) }()
	hooks.SetStuck(ctx, h.set.reloadError())
	err = h.activateLatest(ctx)
	retireAt := time.Now()
	for err == nil {
		select {
		case <-h.set.updated:
			err, retireAt = h.activateLatest(ctx), time.Now()
		case <-h.set.reloaded:
			hooks.SetStuck(ctx, h.set.reloadError())
		case <-h.changed:
			if slices.ContainsFunc(h.jobs, func(job Job) bool { return h.isReadyToRename(job.ID) }) {
				err, retireAt = h.activate(ctx), time.Now()
			} else {
				err = h.save(ctx, h.joinedJobs())
			}
		case message := <-h.messages:
			err = h.handleMessage(ctx, message)
		case <-h.failed:
			if failedCheck = h.checkNode(ctx); failedCheck == nil {
				h.queue.clearFailures()
			}
			err = failedCheck
		case cause := <-h.badDisk:
			err = h.leaveBadDisk(ctx, cause)
		case <-time.After(time.Until(retireAt)):
			retireAt = time.Now().Add(h.retire(ctx))
		case <-ctx.Done():
			return nil
		}
	}
	return err
}

// end stops all lines, and saves the jobs that have joined at the last moment. If that fails, they
// join again under the next holder, which repeats no tick.
func (h *nameHolder) end(cause error) {
	joined := h.joinedJobs()
	maps.Copy(joined, h.saved) // only an activation that goes on removes jobs
	h.group.end(cause)
	h.set.monitor(h.set.version())
	if h.lease.isHeld() {
		ctx, cancel := context.WithTimeout(h.values, requestTimeout)
		defer cancel()
		_ = h.save(ctx, joined)
	}
}

// activateLatest makes this node's latest version the active one.
func (h *nameHolder) activateLatest(ctx context.Context) error {
	clearNotification(h.set.updated)
	h.version = h.set.version()
	if err := h.activate(ctx); err != nil {
		return err
	}
	h.log.Info("the crontab is active on this node", "jobs", len(h.version), "paused", h.paused.Load())
	return nil
}

// activate serves the lines of the active version, and closes all others.
//
// A line whose id has changed is served under its former id until it is idle. So it does not overlap
// with itself, and an open run is recorded, stopped and reported as that of any line.
func (h *nameHolder) activate(ctx context.Context) error {
	h.queue.announce(nil, unknownRuns()) // no late run starts until all lines are open
	defer h.queue.announce(nil, nil)

	now := time.Now().Round(0)
	before := h.joinedJobs()
	maps.Copy(before, h.saved)

	report, err := h.inspect(ctx)
	if err != nil {
		return err
	}
	listed := map[string]bool{}
	for _, id := range report.IDs {
		listed[id.ID] = true
	}
	// A job that an operator has forgotten joins again. One that the server has lost has to catch up.
	isStillMember := func(id string) bool { return h.saved.has(id) && (listed[id] || h.isLost(id)) }

	var jobs, joining []Job
	for _, job := range h.version {
		if isStillMember(job.ID) || h.isOpen(job.ID) {
			h.open(job, nil)
			jobs = append(jobs, job)
		} else {
			joining = append(joining, job)
		}
	}

	formers := predecessors(joining, removedJobs(report, h.set.Name, h.version, before))
	joining = slices.DeleteFunc(joining, func(job Job) bool {
		former := formers[job.ID]
		if former == nil {
			return false
		}
		former.readyToRename = h.isReadyToRename(former.ID)
		alias, ok := h.aliasOf(job, former)
		if ok {
			h.open(alias, nil)
			jobs = append(jobs, alias)
		}
		return ok
	})

	h.jobs = slices.Concat(jobs, joining)
	for id, l := range h.closeAllBut(h.jobs) {
		h.closed[id] = true
		l.awaitReleaseIfIdle(ctx)
	}
	h.pauses = retry.Backoff{First: firstRetry, Max: retryInterval}
	return h.openJoiningJobs(ctx, joining, formers, before, now)
}

// aliasOf returns a job under the id of its predecessor, if that is certainly the same line and has
// not become idle yet. For a predecessor that is only a guess, admit decides.
//
// An id that the same edit gives to another line is not removed, so it is nobody's predecessor. Its
// former line can then start beside its own run.
func (h *nameHolder) aliasOf(job Job, former *removedJob) (Job, bool) {
	if !former.inPreviousVersion || !former.isSameLine(job) || former.readyToRename {
		return Job{}, false
	}
	if job.schedule.RunsAtTakeOver && !h.isOpen(former.ID) { // it runs at this take-over in any case
		return Job{}, false
	}
	return h.underFormerID(job, former), true
}

// underFormerID returns a job as it is served until its predecessor is idle.
func (h *nameHolder) underFormerID(job Job, former *removedJob) Job {
	if !h.isOpen(former.ID) || !former.wasToBecome(job) {
		h.log.Info("a line has a new id, which it takes when it has no run", "job", former.ID, "new", job.ID)
	}
	job.origin.NewID = cronline.Digest(job.ID)
	job.ID = former.ID
	return job
}

// openJoiningJobs opens the jobs that join. The lines that they replace must be closed.
func (h *nameHolder) openJoiningJobs(ctx context.Context, joining []Job, formers map[string]*removedJob, before joinedJobs, now time.Time) error {
	report, err := h.inspect(ctx) // with their last ticks
	if err != nil {
		return err
	}
	removed := removedJobs(report, h.set.Name, h.jobs, before)
	aliases := map[string]Job{} // by the new id
	for i, job := range h.jobs {
		if former := formers[job.ID].latestIn(removed); former != nil && (former.hasBlockingRun(job) || former.hasLostRun(job)) {
			h.jobs[i] = h.underFormerID(job, former)
			aliases[job.ID] = h.jobs[i]
		}
	}
	h.set.monitor(h.jobs)

	// Removed jobs leave the roster before others take their ticks, or a rollback would repeat those.
	if err := h.save(ctx, h.joinedJobs()); err != nil {
		return err
	}

	maps.DeleteFunc(h.successors, func(_ string, s successor) bool { return !h.isOpen(s.job.ID) })
	for _, job := range joining {
		former := formers[job.ID].latestIn(removed)
		join := joinOf(job, former, removed, now)
		switch alias, isAlias := aliases[job.ID]; {
		case former == nil:
			h.open(job, join)
		case isAlias: // the state under that id has the history and the pause already
			h.open(alias, &cronline.Join{After: join.After})
		case job.schedule.OpenEnded && !former.readyToRename: // two versions of a daemon must not overlap
			h.successors[former.ID] = successor{job, join}
		default:
			h.successors[former.ID] = successor{job: job}
			h.open(job, join)
		}
	}
	h.announceRunsElsewhere(report)
	return nil
}

// inspect asks the cluster until it answers, or ctx ends.
func (h *nameHolder) inspect(ctx context.Context) (highlander.Report, error) {
	pause := retry.Backoff{First: firstRetry, Max: retryInterval}
	for {
		report, err := h.inspector.Inspect(ctx)
		if err == nil || !pause.Sleep(ctx) {
			return report, err
		}
	}
}

// joinedJobs returns the jobs of the active version that have joined it. A line that is served under its
// former id has never left.
func (h *nameHolder) joinedJobs() joinedJobs {
	joined := joinedJobs{}
	for _, job := range h.jobs {
		if l := h.lines[job.ID]; job.hasFormerID() || (l != nil && l.hasJoined()) {
			joined.add(job.ID)
		}
	}
	return joined
}

// save saves a roster and the pause, if either has changed.
func (h *nameHolder) save(ctx context.Context, joined joinedJobs) error {
	paused := h.paused.Load()
	if maps.Equal(joined, h.saved) && paused == h.savedPause {
		return nil
	}
	if err := h.state.Save(ctx, joined.encode(paused)); err != nil {
		return err
	}
	h.saved, h.savedPause = joined, paused
	return nil
}

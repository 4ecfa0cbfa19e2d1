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
	// nameShutdownTime is the ChildSpec.Shutdown of the name's singleton. In an outage, a child is
	// told to stop that long before its lease expires. The value is shorter than the Shutdown of
	// any command's job, so that the name survives every outage that its jobs survive.
	nameShutdownTime = 400 * time.Millisecond

	// nameDrainTime is how much longer a planned stop of the name may take. In this time, the jobs
	// save the ticks that they are handling, and then the nameHolder saves the list of joined jobs.
	nameDrainTime = 10 * time.Second

	// requestTimeout limits the requests to the cluster that are not retried at once: one call of
	// retire, the search for a standby, and the holder's last save.
	requestTimeout = 5 * time.Second

	firstRetry    = 50 * time.Millisecond
	retryInterval = time.Second
)

func (s *Set) wrapName() *highlander.Singleton {
	spec := highlander.ChildSpec{ID: s.Name, Service: hooks.JobService{Job: nameService{s}}, Shutdown: nameShutdownTime}
	options := []highlander.Option{highlander.WithLogger(s.Logger), highlander.WithBackoff(retry.MaxChildBackoff)}
	return highlander.Wrap(s.cluster, spec, append(options, s.Options...)...)
}

// nameService is the child that the singleton of a crontab's name runs.
type nameService struct{ set *Set }

// DrainTime implements [hooks.Job].
func (nameService) DrainTime() time.Duration { return nameDrainTime }

// Serve serves all jobs of the crontab for as long as this node has the lease of its name.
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

// nameLease implements setLease with the lease of the crontab's name.
type nameLease struct {
	hooks.Pinner
	lease highlander.LeaseInfo
}

func (n nameLease) isHeld() bool { return hooks.IsHeld(n.lease) }

// nameHolder serves the jobs of a named crontab during one lease of the name. Its fields belong to
// the goroutine that calls hold.
type nameHolder struct {
	*group
	inspector highlander.Inspector
	state     hooks.Checkpointer
	isLost    func(id string) bool
	checkNode func(context.Context) error // the node's eligibility check
	log       *slog.Logger
	badDisk   diskErrors
	messages  <-chan string

	saved      joinedJobs           // the jobs that the name's checkpoint lists
	savedPause bool                 // whether the name's checkpoint says that the crontab is paused
	version    []Job                // the active version
	jobs       []Job                // like version, but a renamed job keeps its former id while it has a run
	successors map[string]successor // by the id of the removed job that each replaces
	closed     map[string]bool      // the ids of the jobs that this holder has closed, until they are retired
	pauses     retry.Backoff        // the pauses between calls of retire
}

// successor is a job that replaces a removed job, because its line was edited. The removed job's
// records are kept until the successor has saved its starting point, so that after a crash the next
// holder can derive that starting point again.
type successor struct {
	job  Job
	join *cronline.Join // the starting point, while the job waits for the removed job to stop; else nil
}

// hold serves the jobs until ctx ends or the set cannot continue on this node. It returns only when
// no job can take another tick, because the name's lease is released afterwards.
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

// end stops all lines, and adds to the name's checkpoint the jobs that have joined since its last
// save. A failure of that save is harmless: those jobs join again under the next holder, and no
// tick is repeated.
func (h *nameHolder) end(cause error) {
	joined := h.joinedJobs()
	// Only add jobs here. Removing jobs is left to activate, which may have been interrupted.
	maps.Copy(joined, h.saved)
	h.group.end(cause)
	h.set.monitor(h.set.version())
	if h.lease.isHeld() {
		ctx, cancel := context.WithTimeout(h.values, requestTimeout)
		defer cancel()
		_ = h.save(ctx, joined)
	}
}

// activateLatest makes the jobs of the last Set.Update the active version.
func (h *nameHolder) activateLatest(ctx context.Context) error {
	clearNotification(h.set.updated)
	h.version = h.set.version()
	if err := h.activate(ctx); err != nil {
		return err
	}
	h.log.Info("the crontab is active on this node", "jobs", len(h.version), "paused", h.paused.Load())
	return nil
}

// activate opens the lines of the active version, and closes all other lines.
//
// A line whose id has changed is served under its former id until it has no run. That keeps the
// line from overlapping with its own run, and lets that run be recorded, stopped and reported as
// usual.
func (h *nameHolder) activate(ctx context.Context) error {
	// Delay all late runs until every line is open, because any line may have an earlier tick.
	h.queue.announce(nil, unknownRuns())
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
	// A job in the name's checkpoint that the cluster does not list was either forgotten by an
	// operator or lost by the server. A forgotten job joins like a new job. A lost job is still a
	// member, so that it catches up.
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

// aliasOf decides whether a line whose id was changed by an edit keeps its former id for now. It
// does if the removed job former is certainly the same line, and may still have a run. aliasOf then
// returns job with the former id, and true. If former only resembles the line, openJoiningJobs
// decides later.
//
// Known limit: if the same edit gives a line's former id to another line, no removed job has that
// id. The renamed line can then start while its run under the former id is still going.
func (h *nameHolder) aliasOf(job Job, former *removedJob) (Job, bool) {
	if !former.inPreviousVersion || !former.isSameLine(job) || former.readyToRename {
		return Job{}, false
	}
	// After a take-over, an @reboot job starts a new run in any case, so it can use its new id at
	// once.
	if job.schedule.RunsAtTakeOver && !h.isOpen(former.ID) {
		return Job{}, false
	}
	return h.underFormerID(job, former), true
}

// underFormerID returns job with the id of the removed job that it replaces. The job is served
// under that id until it has no run, and its origin records the new id.
func (h *nameHolder) underFormerID(job Job, former *removedJob) Job {
	if !h.isOpen(former.ID) || !former.wasToBecome(job) {
		h.log.Info("a line has a new id, which it takes when it has no run", "job", former.ID, "new", job.ID)
	}
	job.origin.NewID = cronline.Digest(job.ID)
	job.ID = former.ID
	return job
}

// openJoiningJobs gives each job that is new in the active version its starting point, and opens
// its line. formers has the predecessors by the new jobs' ids. The caller must have closed the
// predecessors' lines.
func (h *nameHolder) openJoiningJobs(ctx context.Context, joining []Job, formers map[string]*removedJob, before joinedJobs, now time.Time) error {
	report, err := h.inspect(ctx) // read again, to get the last ticks of the lines that are now closed
	if err != nil {
		return err
	}
	removed := removedJobs(report, h.set.Name, h.jobs, before)
	aliases := map[string]Job{} // the jobs that keep a former id for now, by their new ids
	for i, job := range h.jobs {
		if former := formers[job.ID].latestIn(removed); former != nil && (former.hasBlockingRun(job) || former.hasLostRun(job)) {
			h.jobs[i] = h.underFormerID(job, former)
			aliases[job.ID] = h.jobs[i]
		}
	}
	h.set.monitor(h.jobs)

	// Delete the removed jobs from the name's checkpoint before their successors take any tick.
	// Otherwise, after a rollback, a removed job would continue from its own last tick, and repeat
	// the ticks that its successor has run.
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
		case isAlias: // the state under the former id already has the history and the pause
			h.open(alias, &cronline.Join{After: join.After})
		case job.schedule.OpenEnded && !former.readyToRename:
			// Two versions of an @reboot command must not overlap, so retire opens this job after
			// the old command has stopped.
			h.successors[former.ID] = successor{job, join}
		default:
			h.successors[former.ID] = successor{job: job}
			h.open(job, join)
		}
	}
	h.announceRunsElsewhere(report)
	return nil
}

// inspect returns the cluster's report. It retries after errors until ctx ends.
func (h *nameHolder) inspect(ctx context.Context) (highlander.Report, error) {
	pause := retry.Backoff{First: firstRetry, Max: retryInterval}
	for {
		report, err := h.inspector.Inspect(ctx)
		if err == nil || !pause.Sleep(ctx) {
			return report, err
		}
	}
}

// joinedJobs returns the jobs of the active version that have saved their starting points. A job
// that is served under its former id is always included, because that id was never removed.
func (h *nameHolder) joinedJobs() joinedJobs {
	joined := joinedJobs{}
	for _, job := range h.jobs {
		if l := h.lines[job.ID]; job.hasFormerID() || (l != nil && l.hasJoined()) {
			joined.add(job.ID)
		}
	}
	return joined
}

// save writes the joined jobs and the crontab's pause to the name's checkpoint, if either has
// changed.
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

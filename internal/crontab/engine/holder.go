package engine

import (
	"cmp"
	"context"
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
	// nameShutdownTime is the ChildSpec.Shutdown of the singleton that holds the crontab's name
	// lease. In an outage, a child is told to stop its Shutdown before its lease expires, so a
	// child with a shorter Shutdown keeps running for longer. This value is shorter than the
	// Shutdown of any job of "highlander cron", so that the crontab survives every outage that its
	// jobs survive.
	nameShutdownTime = 400 * time.Millisecond

	// nameDrainTime is how much time a shutdown or a move of the crontab gets in addition to
	// nameShutdownTime. In this time, the jobs save the ticks that they are handling, and then the
	// nameHolder saves the crontab's checkpoint.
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

// nameService is the child that runs under a crontab's name lease: the lease whose id is the
// crontab's name.
type nameService struct{ set *Set }

// DrainTime implements [hooks.Job].
func (n nameService) DrainTime() time.Duration {
	return nameDrainTime + time.Duration(n.set.longestStop.Load())
}

// OldestCall implements [hooks.Job].
func (nameService) OldestCall() (_ hooks.Call, found bool) { return hooks.Call{}, false }

// Serve serves all jobs of the crontab for as long as this node has the crontab's name lease.
func (n nameService) Serve(ctx context.Context, control hooks.Control) error {
	lease, _ := highlander.FromContext(ctx)
	badDisk := make(diskErrors, 1)
	options := []highlander.Option{highlander.WithObserver(badDisk.observe)}
	if control.Exit != nil && n.set.List != nil {
		options = append(options, highlander.WithExitOnOverrun())
	}
	h := &nameHolder{
		group:      newGroup(hooks.AsFollower(ctx), n.set, nameLease{Pinner: control, lease: lease}, options),
		badDisk:    badDisk,
		messages:   lease.Messages(),
		state:      control.State,
		isLost:     control.IsLost,
		log:        n.set.Logger.With("id", lease.ID, "node", lease.Node),
		successors: map[string]successor{},
		closed:     map[string]bool{},
	}
	if h.checkInterval = control.EligibilityInterval; h.checkInterval > 0 {
		defer h.startChecks(ctx, control.CheckEligibility)()
	}
	hold := h.hold
	if n.set.List != nil {
		hold = (&listHolder{nameHolder: h}).hold
	}
	if err := hold(ctx); ctx.Err() == nil {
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

// nameHolder serves the jobs of a named crontab for as long as this node has the crontab's name
// lease, whose id is the crontab's name. Each new lease gets a new nameHolder. Its fields belong to
// the goroutine that calls hold.
type nameHolder struct {
	*group
	state    hooks.Checkpointer
	isLost   func(id string) bool
	log      *slog.Logger
	badDisk  diskErrors
	messages <-chan string

	checkInterval time.Duration    // the longest wait before a failed eligibility check is repeated
	failingSince  time.Time        // zero unless this holder has published a failed check
	recheckAt     <-chan time.Time // nil unless this holder has published a failed check
	failedCheck   error            // set if this holder gives the crontab up because of the check

	savePause func(context.Context) error // writes the checkpoint after the pause has changed
	retireAt  time.Time

	saved      joinedJobs           // the jobs that the crontab's checkpoint lists
	savedPause cronline.Pause       // the pause in the crontab's checkpoint
	version    []Job                // the jobs of the crontab file that this holder has activated
	jobs       []Job                // like version, but a renamed job keeps its former id while it has a run
	successors map[string]successor // the jobs that replace removed jobs, by the removed job's id
	closed     map[string]bool      // the ids that this holder has stopped serving, until retire deletes their records
	pauses     retry.Backoff        // the backoff between attempts to delete the records of removed jobs
}

// successor is a job that replaces a removed job, because its crontab line was edited. The
// successor's [cronline.Join], which says after which tick it continues, is derived from the
// removed job's records. So those records are kept until the successor has saved the Join, and
// after a crash the next holder can derive it again.
type successor struct {
	job  Job
	join *cronline.Join // set only until job is served, which has to wait for the removed job to stop
}

// hold serves the jobs until ctx ends or the crontab cannot continue on this node. It returns only
// when no job can start another run, because the crontab's name lease is released afterwards.
func (h *nameHolder) hold(ctx context.Context) error {
	data, err := h.state.Load(ctx)
	if err != nil {
		return err
	}
	if h.saved, err = decodeJoinedJobs(data); err != nil {
		return err
	}
	h.savedPause, _ = cronline.CutPause(data)
	h.pause.Store(new(h.savedPause.At(time.Now())))
	h.savePause = func(ctx context.Context) error { return h.save(ctx, h.saved) }

	defer func() { h.end(cmp.Or(context.Cause(ctx), h.failedCheck)) }()
	hooks.SetStuck(ctx, h.set.reloadError())
	err = h.activateLatest(ctx)
	h.retireAt = time.Now()
	for err == nil {
		select {
		case <-h.set.updated:
			err, h.retireAt = h.activateLatest(ctx), time.Now()
		case <-h.set.reloaded:
			hooks.SetStuck(ctx, h.set.reloadError())
		case <-h.changed:
			if slices.ContainsFunc(h.jobs, func(job Job) bool { return h.isReadyToRename(job.ID) }) {
				err, h.retireAt = h.activate(ctx), time.Now()
			} else {
				err = h.save(ctx, h.joinedJobs())
			}
		case message := <-h.messages:
			err = h.handleMessage(ctx, message)
		case <-h.pauseEnd():
			err = h.setPause(ctx, h.pause.Load().At(time.Now()))
		case <-h.failed:
			err = h.handleFailure(ctx)
		case <-h.recheckAt:
			notify(h.failed)
		case cause := <-h.badDisk:
			err = h.leaveBadDisk(ctx, cause)
		case <-time.After(time.Until(h.retireAt)):
			h.retireAt = time.Now().Add(h.retire(ctx))
		case <-ctx.Done():
			return nil
		}
	}
	return err
}

// end stops all jobs, and adds to the crontab's checkpoint the new jobs that have saved their
// [cronline.Join] since that checkpoint was last saved. If this save fails, the next holder treats
// those jobs as new again. That repeats no tick, because a Join never sets a job's last tick back.
func (h *nameHolder) end(cause error) {
	joined := h.joinedJobs()
	// Keep every job that the checkpoint already lists, because activate may have been interrupted,
	// and h.jobs may then be incomplete.
	maps.Copy(joined, h.saved)
	joined.addClosed(h.group.end(cause))
	h.set.monitor(h.set.version())
	if h.lease.isHeld() {
		ctx, cancel := context.WithTimeout(h.values, requestTimeout)
		defer cancel()
		_ = h.save(ctx, joined)
	}
}

// activateLatest starts serving the jobs of the latest Set.Update, in place of the jobs that this
// holder has served so far.
func (h *nameHolder) activateLatest(ctx context.Context) error {
	clearNotification(h.set.updated)
	h.version = h.set.version()
	if err := h.activate(ctx); err != nil {
		return err
	}
	h.log.Info("the crontab is active on this node", "jobs", len(h.version), "paused", h.pause.Load().IsOn)
	return nil
}

// activate lets the jobs of h.version start runs, and keeps all other jobs of the crontab from
// doing so.
//
// A job whose id was changed by an edit is served under its former id until it has no run. That
// keeps a run under the new id from overlapping with a run under the former id, and the old run is
// still recorded, shown in the status, and can be stopped.
func (h *nameHolder) activate(ctx context.Context) error {
	// Delay all late runs until every job is served. A late run has to wait for the runs of earlier
	// ticks, and a job that is not served yet may have such a tick.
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
	// If the crontab's checkpoint lists a job that the cluster does not know, either an operator
	// has run "highlander forget" on it, or the server has lost its record. A forgotten job is
	// treated as new, and does not catch up. A lost job is not treated as new, so that it catches
	// up on its ticks.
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
	readyToRename := map[string]bool{} // by former id; closing a line resets it
	joining = slices.DeleteFunc(joining, func(job Job) bool {
		former := formers[job.ID]
		if former == nil {
			return false
		}
		former.readyToRename = h.isReadyToRename(former.ID)
		readyToRename[former.ID] = former.readyToRename
		alias, ok := h.aliasOf(job, former)
		if ok {
			h.open(alias, nil)
			jobs = append(jobs, alias)
		}
		return ok
	})

	h.jobs = slices.Concat(jobs, joining)
	closed := h.closeAllBut(h.jobs)
	before.addClosed(closed)
	for id, l := range closed {
		h.closed[id] = true
		l.awaitReleaseIfIdle(ctx)
	}
	h.pauses = retry.Backoff{First: firstRetry, Max: retryInterval}

	// Only now are the last ticks and runs of the removed jobs final.
	if report, err = h.inspect(ctx); err != nil {
		return err
	}
	removed := removedJobs(report, h.set.Name, h.jobs, before)
	for i, r := range removed {
		removed[i].readyToRename = readyToRename[r.ID]
	}
	if err := h.openJoiningJobs(ctx, joining, removed, now); err != nil {
		return err
	}
	h.announceRunsElsewhere(report)
	return nil
}

// aliasOf decides whether a job whose id was changed by an edit keeps its former id for now. It
// does if the removed job former is certainly the same crontab line, and may still have a run.
// aliasOf then returns job with the former id, and true. If former is only similar to job, aliasOf
// returns false, and openJoiningJobs makes the decision.
//
// Known limit: if one edit changes the id of job A and gives A's former id to job B, that id does
// not count as removed, so A is not matched with it. A can then start a run while its run under the
// former id is still going.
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

// openJoiningJobs starts serving the jobs in joining, which are new in the active version. Each
// gets a [cronline.Join], which says after which time its ticks are due. The caller must have kept
// the removed jobs from starting further runs.
func (h *nameHolder) openJoiningJobs(ctx context.Context, joining []Job, removed []removedJob, now time.Time) error {
	formers := predecessors(joining, removed)
	aliases := map[string]Job{} // the jobs that keep a former id for now, by their new ids
	for i, job := range h.jobs {
		if former := formers[job.ID]; former != nil && (former.hasBlockingRun(job) || former.hasLostRun(job)) {
			h.jobs[i] = h.underFormerID(job, former)
			aliases[job.ID] = h.jobs[i]
		}
	}
	h.set.monitor(h.jobs)

	// Delete the removed jobs from the crontab's checkpoint before their successors start any run.
	// Otherwise, if the edit of the crontab were reverted, a removed job would not count as new. It
	// would continue from its own last tick, and repeat the ticks that its successor has run.
	if err := h.save(ctx, h.joinedJobs()); err != nil {
		return err
	}

	maps.DeleteFunc(h.successors, func(_ string, s successor) bool { return !h.isOpen(s.job.ID) })
	for _, job := range joining {
		former := formers[job.ID]
		join := joinOf(job, former, removed, now)
		switch alias, isAlias := aliases[job.ID]; {
		case former == nil:
			h.open(job, join)
		case isAlias: // nothing to inherit, because the job continues with the state of its former id
			h.open(alias, &cronline.Join{After: join.After})
		case job.schedule.OpenEnded && !former.readyToRename:
			// Two versions of an @reboot command must not overlap, so this job is not served yet.
			// retire starts it after the old command has stopped.
			h.successors[former.ID] = successor{job, join}
		default:
			h.successors[former.ID] = successor{job: job}
			h.open(job, join)
		}
	}
	return nil
}

// inspect returns the status of all ids in the cluster. It retries after errors until ctx ends.
func (h *nameHolder) inspect(ctx context.Context) (highlander.Report, error) {
	pause := retry.Backoff{First: firstRetry, Max: retryInterval}
	for {
		report, err := h.set.cluster.Inspect(ctx)
		if err == nil || !pause.Sleep(ctx) {
			return report, err
		}
	}
}

// joinedJobs returns the jobs that the crontab's checkpoint should list: the jobs of the active
// version, except new jobs that have not saved their [cronline.Join] yet. A job that is served
// under its former id is always included, because that id was never removed. It also stays listed
// if the edit is reverted before its Join is saved, or the next edit would not wait for its run.
func (h *nameHolder) joinedJobs() joinedJobs {
	joined := joinedJobs{}
	for _, job := range h.jobs {
		isListed := h.saved.has(job.ID) && h.isOpen(job.ID)
		if l := h.lines[job.ID]; job.hasFormerID() || isListed || (l != nil && l.hasJoined()) {
			joined.add(job.ID)
		}
	}
	return joined
}

// save writes the list of jobs and the crontab's pause to the crontab's checkpoint, if either has
// changed.
func (h *nameHolder) save(ctx context.Context, joined joinedJobs) error {
	pause := *h.pause.Load()
	if maps.Equal(joined, h.saved) && pause == h.savedPause {
		return nil
	}
	if err := h.state.Save(ctx, joined.encode(pause)); err != nil {
		return err
	}
	h.saved, h.savedPause = joined, pause
	return nil
}

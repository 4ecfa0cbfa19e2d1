package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// The jobs of a set have ids that the program has chosen, so no job ever continues under another id, and each job's
// own last tick keeps its ticks from repeating. So a set needs no succession, and stores no list of its jobs.
//
// A job may be created, or edited, seconds before its tick. Its ticks therefore count from the last list that did
// not have it. The holder lists at the start of each minute, where the ticks of a five-field schedule fall. So that
// list has exactly the jobs that were created before such a tick, and none runs a tick from before its creation.

// emptyListWait is how long a list must stay empty before it retires several jobs. A query that finds nothing is
// more often a fault than the end of all jobs, and a retired job does not catch up.
const emptyListWait = time.Hour

var errNotSet = errors.New("the id has a checkpoint that is not a set's, or is of a newer release; use another id, or upgrade this node")

// listHolder is the nameHolder of a set, whose jobs come from Config.List.
type listHolder struct {
	*nameHolder

	// invalid holds the ids of the invalid jobs. It is a group of its own, because a job that has become invalid may
	// still be finishing a run.
	invalid *group

	call    *listCall             // nil between two calls
	asked   []cronline.RefreshKey // the requests that the next call answers
	listAt  time.Time             // when the next call is due without a request
	restEnd time.Time             // the earliest time of the next call

	latest  cronline.Listing // of the list that this holder has applied last
	joining []*line          // the new jobs that have to save their states before latest is in force
	inForce cronline.Listing
	stored  []byte // the set's checkpoint

	emptySince time.Time // zero unless the last list was empty
	problem    string    // the error that the set's status shows
}

// hold is like nameHolder.hold. If the first call of Config.List fails, it returns the error, so that another node
// can try.
func (h *listHolder) hold(ctx context.Context) (err error) {
	if h.stored, err = h.state.Load(ctx); err != nil {
		return err
	}
	if len(h.stored) > 0 && !cronline.IsSet(h.stored) {
		return errNotSet
	}
	h.latest = cronline.ListingOf(h.stored)
	h.inForce = h.latest
	pause, _ := cronline.CutPause(h.stored)
	h.pause.Store(new(pause.At(time.Now())))
	h.savePause = h.save
	h.invalid = newGroup(h.values, h.set, h.lease, h.options)
	h.invalid.changed = h.changed

	defer func() { h.end(cmp.Or(context.Cause(ctx), h.failedCheck)) }()
	if err = h.save(ctx); err == nil { // a new set is known as such before it has jobs
		err = h.listFirst(ctx)
	}
	for err == nil && ctx.Err() == nil {
		var listed <-chan struct{}
		wakeAt := h.retireAt
		if h.call != nil {
			listed = h.call.ctx.Done()
		} else if h.nextCall().Before(wakeAt) {
			wakeAt = h.nextCall()
		}

		select {
		case <-listed:
			err = h.endCall(ctx)
		case <-time.After(time.Until(wakeAt)):
			h.wake(ctx)
		case <-h.changed:
			err = h.save(ctx)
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
		case <-ctx.Done():
		}
	}
	return err
}

// end stops the jobs, and the call of Config.List.
func (h *listHolder) end(cause error) {
	h.group.end(cause)
	h.invalid.end(cause)
	if call := h.call; call != nil {
		call.cancel()
		h.set.serving.Go(func() {
			select {
			case <-call.returned:
			case <-time.After(async.FlushTime):
			}
		})
	}
}

func (h *listHolder) listFirst(ctx context.Context) error {
	h.call = h.set.callList(ctx, nil)
	<-h.call.ctx.Done()
	l := h.call.result()
	if l.err != nil {
		return l.err
	}
	h.retireAt = time.Now()
	if err := h.finishCall(ctx, l); err != nil {
		return err
	}
	h.log.Info("the set is active on this node", "jobs", len(l.valid), "paused", h.pause.Load().IsOn)
	return nil
}

func (h *listHolder) nextCall() time.Time {
	if len(h.asked) > 0 || h.listAt.Before(h.restEnd) {
		return h.restEnd
	}
	return h.listAt
}

// wake lists the jobs if that is due, and otherwise retires jobs.
func (h *listHolder) wake(ctx context.Context) {
	if h.call == nil && !time.Now().Before(h.nextCall()) {
		h.call, h.asked = h.set.callList(ctx, h.asked), nil
		return
	}
	h.retireAt = time.Now().Add(h.retire(ctx))
}

func (h *listHolder) handleMessage(ctx context.Context, message string) error {
	key, isRefresh := cronline.ParseRefresh(message)
	if !isRefresh {
		return h.nameHolder.handleMessage(ctx, message)
	}
	_, isAnswered := h.latest.ReplyTo(key)
	if !isAnswered && !slices.Contains(h.asked, key) && (h.call == nil || !slices.Contains(h.call.keys, key)) {
		h.asked = append(h.asked, key)
	}
	return nil
}

func (h *listHolder) endCall(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil
	}
	return h.finishCall(ctx, h.call.result())
}

// finishCall applies the result of h.call, and answers its requests.
func (h *listHolder) finishCall(ctx context.Context, l list) error {
	call := h.call
	if l.err != nil {
		h.showProblem(ctx, fmt.Errorf("%w; the last list stays in force", l.err))
	} else if err := h.apply(ctx, l, call.began); err != nil {
		return err
	}

	var replies []cronline.ListReply
	for _, key := range call.keys {
		replies = append(replies, cronline.ListReply{Key: key, Failed: l.err != nil})
	}
	replies = append(replies, h.latest.Replies...)
	h.latest.Replies = replies[:min(len(replies), cronline.MaxListReplies)]

	// Rest for as long as the work has taken, so that a stream of requests cannot keep the database or this node busy.
	untilNextMinute := time.Minute - call.began.Sub(call.began.Truncate(time.Minute))
	h.call, h.listAt, h.restEnd = nil, call.began.Add(untilNextMinute), time.Now().Add(time.Since(call.began))
	return h.save(ctx)
}

// apply lets the valid jobs of l start runs, and keeps all other jobs from doing so. began is when l was asked for.
func (h *listHolder) apply(ctx context.Context, l list, began time.Time) error {
	var report highlander.Report
	if h.jobs == nil || !h.hasOpened(l.valid) || !h.invalid.hasOpened(l.invalid) {
		var err error
		if report, err = h.inspect(ctx); err != nil {
			return err
		}
	}

	all, problem := append(append([]Job{}, l.valid...), l.invalid...), l.badIDs // never nil: see keptDespite
	if kept := h.keptDespite(all, report); len(kept) > 0 {
		all = kept
		problem = cmp.Or(problem, fmt.Errorf("the list is empty; its %d former jobs do not run, and are retired if it stays empty for an hour", len(kept)))
	}
	h.showProblem(ctx, problem)

	isListed := idsOf(all)
	for _, job := range h.jobs {
		if isListed[job.ID] {
			continue
		}
		h.closed[job.ID], h.retireAt = true, time.Now()
		if line := h.lines[job.ID]; line != nil {
			line.unlist()
		}
	}
	h.jobs, h.pauses = all, retry.Backoff{First: firstRetry, Max: retryInterval}
	h.closeAllBut(l.valid)
	h.invalid.closeAllBut(l.invalid)

	listedBefore := h.latest.At
	if listedBefore.IsZero() || listedBefore.After(began) {
		listedBefore = began.Round(0)
	}
	h.openAll(h.group, l.valid, report, listedBefore)
	h.openAll(h.invalid, l.invalid, report, listedBefore)
	h.latest.At = began.Round(0)
	return nil
}

// keptDespite returns the jobs that are not retired yet although none is listed: see emptyListWait.
func (h *listHolder) keptDespite(listed []Job, report highlander.Report) []Job {
	if len(listed) > 0 {
		h.emptySince = time.Time{}
		return nil
	}
	h.emptySince = cmp.Or(h.emptySince, time.Now())

	former := h.jobs
	if former == nil { // this is the holder's first list
		for _, r := range removedJobs(report, h.set.Name, nil, nil) {
			former = append(former, Job{ID: r.ID})
		}
	}
	if len(former) < 2 || time.Since(h.emptySince) >= emptyListWait {
		return nil
	}
	return former
}

// openAll starts or updates the jobs in g. A job that is not served yet continues from its own last tick if the report
// has its state. Otherwise it is new, or was retired, and its ticks count from listedBefore.
func (h *listHolder) openAll(g *group, jobs []Job, report highlander.Report, listedBefore time.Time) {
	known := make(map[string]*highlander.IDStatus, len(report.IDs))
	for i, id := range report.IDs {
		known[id.ID] = &report.IDs[i]
	}
	for _, job := range jobs {
		job.listedBefore = listedBefore
		id := known[job.ID]
		if g.isOpen(job.ID) || id != nil && len(id.Checkpoint) > 0 {
			g.open(job, nil)
			continue
		}
		g.open(job, &cronline.Join{After: listedBefore})
		if id == nil || id.Holder.Node == "" { // otherwise this node may never get the lease
			h.joining = append(h.joining, g.lines[job.ID])
		}
	}
}

// showProblem shows err in the status of the set, and logs it if it is new. nil clears it.
func (h *listHolder) showProblem(ctx context.Context, err error) {
	var text string
	if err != nil {
		text = err.Error()
	}
	switch {
	case text == h.problem:
		return
	case err != nil:
		h.log.Error("the set has a problem with its list", "error", err)
	default:
		h.log.Info("the list of the set has no problem any more")
	}
	h.problem = text
	hooks.SetStuck(ctx, err)
}

// save writes the pause, and the list that is in force, to the set's checkpoint.
//
// A list is not in force before its new jobs have saved their states. A request could not reach them yet, and after
// a crash the next holder would count their ticks from too late a list.
func (h *listHolder) save(ctx context.Context) error {
	for len(h.joining) > 0 && (h.joining[0].hasSavedJoin() || !h.joining[0].isOpen()) {
		h.joining = h.joining[1:]
	}
	if len(h.joining) == 0 {
		h.inForce, h.joining = h.latest, nil
	}

	data := h.inForce.Checkpoint(*h.pause.Load())
	if bytes.Equal(data, h.stored) {
		return nil
	}
	if err := h.state.Save(ctx, data); err != nil {
		return err
	}
	h.stored = data
	return nil
}

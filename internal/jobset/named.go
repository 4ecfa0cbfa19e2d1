package jobset

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"highlander"
	"highlander/internal/child"
	"highlander/internal/retry"
)

const (
	// closeTime is the name's ChildSpec.Shutdown. It is shorter than that of any command, so that
	// an outage which the jobs survive does not end the name's lease.
	closeTime = 400 * time.Millisecond

	// leaveTime is how long a planned stop may take in addition: the jobs save their last ticks,
	// and then the name its roster.
	leaveTime = 10 * time.Second

	// requestTimeout limits a question to the cluster, and the last save.
	requestTimeout = 5 * time.Second

	firstRetry    = 50 * time.Millisecond
	retryInterval = time.Second
	maxBackoff    = 30 * time.Second
)

func (s *Set) wrapName() *highlander.Singleton {
	spec := highlander.ChildSpec{ID: s.Name, Service: nameService{s}, Shutdown: closeTime}
	options := []highlander.Option{highlander.WithLogger(s.Logger), highlander.WithBackoff(maxBackoff)}
	return highlander.Wrap(s.cluster, spec, append(options, s.Options...)...)
}

// nameService is the child of the name's singleton.
type nameService struct{ set *Set }

// DrainTime implements [child.Job].
func (nameService) DrainTime() time.Duration { return leaveTime }

// Serve serves the jobs during one lease of the name.
func (n nameService) Serve(ctx context.Context) error {
	inspector, ok := n.set.cluster.(highlander.Inspector)
	if !ok {
		return fmt.Errorf("%w: a named crontab needs a cluster that is a highlander.Inspector", errors.ErrUnsupported)
	}

	lease, _ := highlander.FromContext(ctx)
	control := child.ControlOf(ctx)
	h := &nameHolder{
		term:      newTerm(ctx, n.set, nameLease{Pinner: control.Pinner, lease: lease}, nil),
		inspector: inspector,
		state:     control.State,
		log:       n.set.Logger.With("id", lease.ID, "node", lease.Node),
		retiring:  map[string]bool{},
		pauses:    retry.Backoff{First: firstRetry, Max: retryInterval},
	}
	if err := h.hold(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

// nameLease is the tenure of a named set.
type nameLease struct {
	child.Pinner
	lease highlander.LeaseInfo
}

// lasts also reads the clock: after a freeze, the cluster may not have noticed the loss yet.
func (n nameLease) lasts() bool {
	select {
	case <-n.lease.Done():
		return false
	default:
		expires := n.lease.Expires()
		return expires.IsZero() || time.Until(expires) > 0
	}
}

// nameHolder serves the jobs during one lease of the name. The goroutine of hold owns its fields.
type nameHolder struct {
	*term
	inspector highlander.Inspector
	state     child.Checkpointer
	log       *slog.Logger

	saved    roster          // as in the checkpoint
	jobs     []Job           // the active version
	retiring map[string]bool // the ids of removed jobs that the cluster still lists
	pauses   retry.Backoff   // between attempts to retire them
}

// hold returns when ctx has ended or the roster cannot be saved, and no job can take another tick.
func (h *nameHolder) hold(ctx context.Context) error {
	data, err := h.state.Load(ctx)
	if err != nil {
		return err
	}
	if h.saved, err = decodeRoster(data); err != nil {
		return err
	}

	defer h.end()
	err = h.activate(ctx)
	for err == nil {
		var retireAgain <-chan time.Time
		if len(h.retiring) > 0 {
			retireAgain = time.After(h.pauses.Next())
		}

		select {
		case <-h.set.updated:
			err = h.activate(ctx)
		case <-h.joined:
			err = h.save(ctx, h.roster())
		case <-retireAgain:
			h.retire(ctx)
		case <-ctx.Done():
			return nil
		}
	}
	return err
}

// end ends the term, and saves the jobs that have joined at the last moment. If that fails, they
// join again under the next holder, which repeats no tick.
func (h *nameHolder) end() {
	r := h.roster()
	h.term.end()
	if h.tenure.lasts() {
		ctx, cancel := context.WithTimeout(h.values, requestTimeout)
		defer cancel()
		_ = h.save(ctx, r)
	}
}

// activate makes this node's latest version the active one.
func (h *nameHolder) activate(ctx context.Context) error {
	drain(h.set.updated)
	before := h.roster()
	maps.Copy(before, h.saved)
	h.jobs = h.set.version()
	for _, id := range h.closeAllBut(h.jobs) {
		h.retiring[id] = true
	}

	now := time.Now().Round(0)
	var joining []Job
	for _, job := range h.jobs {
		delete(h.retiring, job.ID)
		if h.saved.has(job.ID) || h.isOpen(job.ID) {
			h.open(job, nil)
		} else {
			joining = append(joining, job)
		}
	}

	report, err := h.inspect(ctx)
	if err != nil {
		return err
	}
	// Removed jobs leave the roster before others take their ticks, or a rollback would repeat those.
	if err := h.save(ctx, h.roster()); err != nil {
		return err
	}
	removed := removedJobs(report, h.set.Name, idsOf(h.jobs), before)
	for _, job := range joining {
		h.open(job, joinOf(job, h.set.Name, removed, now))
	}
	h.log.Info("the crontab is active on this node", "jobs", len(h.jobs), "added", len(joining), "removed", len(removed))

	for _, r := range removed {
		h.retiring[r.ID] = true
	}
	h.pauses.Reset()
	h.retire(ctx)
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

// roster returns the jobs of the active version that have joined it.
func (h *nameHolder) roster() roster {
	r := roster{}
	for _, job := range h.jobs {
		if l := h.lines[job.ID]; h.saved.has(job.ID) || l != nil && l.hasJoined() {
			r.add(job.ID)
		}
	}
	return r
}

func (h *nameHolder) save(ctx context.Context, r roster) error {
	if maps.Equal(r, h.saved) {
		return nil
	}
	if err := h.state.Save(ctx, r.encode()); err != nil {
		return err
	}
	h.saved = r
	return nil
}

// retire has the cluster forget the removed jobs whose last runs have ended.
func (h *nameHolder) retire(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for id := range h.retiring {
		switch err := h.inspector.Forget(ctx, id); {
		case err == nil:
			h.log.Info("a job that is no longer in the crontab is retired", "job", id)
			delete(h.retiring, id)
		case errors.Is(err, highlander.ErrUnknownID):
			delete(h.retiring, id)
		case ctx.Err() != nil:
			return
		}
	}
}

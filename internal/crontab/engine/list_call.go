package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

const (
	// ListTimeout is how long one call of Config.List may take.
	ListTimeout = 30 * time.Second

	// MaxListedJobs is the length of the longest list that a set accepts.
	MaxListedJobs = 20_000
)

var errListTimeout = fmt.Errorf("it has not returned within %v", ListTimeout)

// listCall is one call of Config.List, in a goroutine of its own.
type listCall struct {
	began time.Time
	keys  []cronline.RefreshKey // the requests that had arrived by then

	ctx      context.Context // ends when the call has returned, has timed out, or is no longer wanted
	cancel   context.CancelFunc
	returned chan struct{}
	list     list // valid once returned is closed
}

// list is the checked result of a call of Config.List.
type list struct {
	valid, invalid []Job
	err            error // if set, there is no list
	badIDs         error // describes the jobs that are left out because of their ids, or is nil
}

// callList starts a call of Config.List. A call that ignores its time-out is abandoned, because waiting for it would
// keep every later change from taking effect.
func (s *Set) callList(ctx context.Context, keys []cronline.RefreshKey) *listCall {
	c := &listCall{began: time.Now(), keys: keys, returned: make(chan struct{})}
	c.ctx, c.cancel = context.WithTimeoutCause(ctx, ListTimeout, errListTimeout)
	go func() {
		defer c.cancel()
		defer close(c.returned)
		defer func() {
			if value := recover(); value != nil {
				c.list.err = &highlander.PanicError{Value: value}
				s.Logger.Error("Set.List panicked", "id", s.Name, "error", c.list.err, "stack", string(debug.Stack()))
			}
		}()
		c.list.err = errors.New("it called runtime.Goexit, as t.FailNow does")
		jobs, err := s.List(c.ctx)
		// A call that was cut off may return a part of the jobs, and no error.
		if c.list.err = cmp.Or(context.Cause(c.ctx), err); c.list.err == nil {
			c.list = s.check(jobs)
		}
	}()
	return c
}

// result returns the list, after c.ctx has ended.
func (c *listCall) result() list {
	l := list{err: context.Cause(c.ctx)}
	if isClosed(c.returned) {
		l, c.list = c.list, list{}
	}
	if l.err != nil {
		l.err = fmt.Errorf("list the jobs: %w", l.err)
	}
	return l
}

// check returns the jobs as the set serves them.
func (s *Set) check(jobs []cron.Job) (l list) {
	if len(jobs) > MaxListedJobs {
		return list{err: fmt.Errorf("the list has %d jobs; a set may have up to %d", len(jobs), MaxListedJobs)}
	}

	uses := make(map[string]int, len(jobs))
	for _, job := range jobs {
		uses[job.ID]++
	}
	l.valid = make([]Job, 0, len(jobs))
	for i, job := range jobs {
		id := job.ID
		job.ID, job.Logger = JobID(s.Name, id), cmp.Or(job.Logger, s.Logger)
		if err := cmp.Or(highlander.ValidateID(id), highlander.ValidateID(job.ID)); err != nil {
			l.badIDs = cmp.Or(l.badIDs, fmt.Errorf("job %d of the list does not run: Job.ID: %w", i+1, err))
			continue
		}

		fault := errors.Unwrap(job.Validate()) // without the id
		switch count := uses[id]; count {
		case 0: // a duplicate that has been handled
			continue
		case 1:
		default:
			fault, uses[id] = fmt.Errorf("its id is listed %d times", count), 0
		}
		listed := Job{Job: job, index: i, origin: cronline.Origin{Crontab: s.Name}}
		if fault == nil {
			l.valid = append(l.valid, listed)
			s.allowToStop(job)
			continue
		}
		listed.invalid = cronline.InvalidError(fault)
		listed.Job = cron.Job{ID: job.ID, Custom: cronline.InvalidSchedule{}, Run: func(context.Context) error { return fault }, Logger: job.Logger}
		l.invalid = append(l.invalid, listed)
	}
	return l
}

// allowToStop raises the time that a supervisor gives the set to stop, so that it covers a run of job.
func (s *Set) allowToStop(job cron.Job) {
	drain, shutdown := cmp.Or(job.Drain, cron.DefaultDrain), cmp.Or(job.Shutdown, highlander.DefaultShutdown)
	stop := min(max(drain, 0), hooks.LongestDuration) + min(shutdown, hooks.LongestDuration)
	s.longestStop.Store(max(s.longestStop.Load(), int64(stop)))
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

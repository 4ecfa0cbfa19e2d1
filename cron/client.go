package cron

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
)

var (
	// ErrRunning is matched by the error of Client.Trigger if a run is going.
	ErrRunning = errors.New("the last run is still going, or is queued")

	// ErrNotRunning is matched by the error of [Client.Stop] if there is nothing to stop.
	ErrNotRunning = errors.New("no run is going")

	// ErrNotAhead is matched by the error of Client.Reset if there is nothing to reset.
	ErrNotAhead = errors.New("it has no failure to acknowledge, and its last tick is not in the future")
)

// Client reads and controls the jobs of a cluster, on whichever node they are.
//
// A request goes to the job's holder, and is sent again until its effect is saved; it takes effect
// once. While the job has no holder the request waits, so give ctx a deadline. If ctx ends first,
// the request may have taken effect or not. If the server denies this client the right to write, the
// request fails at once, and the error matches [fs.ErrPermission].
type Client struct {
	// Inspect and Send are the methods of highlander.Inspector and highlander.MessageSender.
	Inspect func(ctx context.Context) (highlander.Report, error)
	Send    func(ctx context.Context, id, message string) error
}

// NewClient returns a client for the jobs of c. If c lacks one of the two interfaces, the methods
// that need it return an error that matches errors.ErrUnsupported.
func NewClient(c highlander.Cluster) *Client {
	return &Client{
		Inspect: func(ctx context.Context) (highlander.Report, error) {
			if inspector, ok := c.(highlander.Inspector); ok {
				return inspector.Inspect(ctx)
			}
			return highlander.Report{}, fmt.Errorf("%w: the cluster is no highlander.Inspector", errors.ErrUnsupported)
		},
		Send: func(ctx context.Context, id, message string) error {
			if sender, ok := c.(highlander.MessageSender); ok {
				return sender.Send(ctx, id, message)
			}
			return fmt.Errorf("%w: the cluster is no highlander.MessageSender", errors.ErrUnsupported)
		},
	}
}

// Status returns the status of a job. The error matches highlander.ErrUnknownID or ErrNotJob if
// there is no such job.
func (c *Client) Status(ctx context.Context, id string) (Status, error) {
	found, err := c.find(ctx, id)
	if err != nil {
		return Status{}, fmt.Errorf("job %q: %w", id, err)
	}
	s, err := decodeState(found.Checkpoint)
	if err != nil {
		return Status{}, fmt.Errorf("job %q: %w", id, err)
	}
	return s.status(), nil
}

// Trigger starts a run now, even if the job is paused, and does not wait for its end. If a tick would
// be skipped now, the trigger is recorded as skipped, and the error matches [ErrRunning].
func (c *Client) Trigger(ctx context.Context, id string) error {
	return c.request(ctx, id, actionTrigger, ErrRunning)
}

// Stop tells all runs of a job to stop, and does not wait for their end. They are recorded as
// interrupted, and are neither retried nor rerun. The next tick runs as usual. If no run is going
// or waits for a retry, the error matches [ErrNotRunning].
func (c *Client) Stop(ctx context.Context, id string) error {
	return c.request(ctx, id, actionStop, ErrNotRunning)
}

// Pause keeps ticks and retries from starting, on every node and across restarts, until Resume. A
// run that is going is not stopped. If id is the name of a crontab, all of its jobs are paused, also
// those that are added later.
func (c *Client) Pause(ctx context.Context, id string) error {
	return c.request(ctx, id, actionPause, nil)
}

// Resume ends a pause. The job does not catch up. Resuming a crontab leaves alone the jobs that were
// paused by themselves. Resuming one job fails while its whole crontab is paused.
func (c *Client) Resume(ctx context.Context, id string) error {
	return c.request(ctx, id, actionResume, errCrontabPaused)
}

// Reset acknowledges the failure of a job, and starts nothing: see [Status.IsFailing]. The results
// keep the failure, but it is no longer reported as a problem. The next failure is reported again.
// If id is the name of a crontab, each of its jobs that needs it is reset.
//
// Reset also lets a job whose last tick is in the future go on from now: see [Status.IsAhead]. Ticks
// up to that time may then start a second time. And it discards a checkpoint that is damaged or not
// a job's. If there is nothing to reset, the error matches [ErrNotAhead].
func (c *Client) Reset(ctx context.Context, id string) error {
	return c.request(ctx, id, actionReset, ErrNotAhead)
}

const (
	replyCheckInterval = 100 * time.Millisecond
	resendInterval     = time.Second
)

// request sends a request until its effect is saved. It returns refusal if the holder did not apply it.
func (c *Client) request(ctx context.Context, id string, a action, refusal error) error {
	if err := c.deliver(ctx, id, newRequest(a), refusal); err != nil {
		return fmt.Errorf("%s %q: %w", a, id, err)
	}
	return nil
}

func (c *Client) deliver(ctx context.Context, id string, r request, refusal error) error {
	target, err := c.find(ctx, id)
	if err != nil {
		return err
	}
	if cronline.IsCrontab(target.Checkpoint) {
		return c.deliverToCrontab(ctx, id, r.action)
	}
	before, err := decodeState(target.Checkpoint)
	if err != nil && (r.action != actionReset || len(target.Checkpoint) == 0) {
		return err
	}
	staysFailing := err == nil && before.status().IsFailing()

	var answer reply
	send := func() error { return c.Send(ctx, target.ID, r.String()) }
	err = sendUntil(ctx, send, errNoReply, func() (found bool) {
		latest, err := c.find(ctx, id)
		if err != nil {
			// An id that has left its crontab is retired, with its replies, as soon as it has no run.
			return r.action == actionStop && errors.Is(err, highlander.ErrUnknownID)
		}
		target = latest
		s, err := decodeState(target.Checkpoint)
		if err != nil {
			return false
		}
		answer, found = s.replyTo(r)
		staysFailing = staysFailing && s.status().IsFailing()
		return found
	})
	switch {
	case !answer.Refused:
		return err
	case r.action == actionReset && staysFailing:
		return errCannotAcknowledge
	}
	return refusal
}

// sendUntil sends a message again and again until isDone. If ctx ends first, the error has what
// kept the message from being sent, or else unanswered.
func sendUntil(ctx context.Context, send func() error, unanswered error, isDone func() bool) error {
	var sentAt time.Time
	var obstacle error
	for {
		if time.Since(sentAt) >= resendInterval {
			sentAt = time.Now()
			switch err := send(); {
			case errors.Is(err, errors.ErrUnsupported), errors.Is(err, highlander.ErrClosed), errors.Is(err, fs.ErrPermission):
				return err
			case ctx.Err() == nil:
				obstacle = err
			}
		}
		if !retry.Sleep(ctx, replyCheckInterval) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), cmp.Or(obstacle, unanswered))
		}
		if isDone() {
			return nil
		}
	}
}

var (
	errNoReply           = errors.New("the holder has not confirmed the request, which may still take effect")
	errCannotAcknowledge = errors.New("its holder is of release 0.4 or earlier, which cannot acknowledge a failure; upgrade that node")
)

// find returns the status of an id. A renamed line of a crontab is served under its former id until
// it has no run, so that id stands in until the new one is in use.
func (c *Client) find(ctx context.Context, id string) (highlander.IDStatus, error) {
	report, err := c.Inspect(ctx)
	if err != nil {
		return highlander.IDStatus{}, err
	}

	var found highlander.IDStatus
	if i := slices.IndexFunc(report.IDs, func(s highlander.IDStatus) bool { return s.ID == id }); i >= 0 {
		found = report.IDs[i]
	}
	if found.Holder.Node == "" || len(found.Checkpoint) == 0 {
		for _, former := range report.IDs {
			if cronline.OriginOf(former.Checkpoint).Becomes(id) {
				return former, nil
			}
		}
	}
	if found.ID == "" {
		return found, highlander.ErrUnknownID
	}
	return found, nil
}

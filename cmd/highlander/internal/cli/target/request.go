package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/base/nodename"
	"highlander/internal/base/retry"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
	"highlander/internal/ops/problems"
	"highlander/internal/ops/rollout"
)

const (
	movedWithin    = 30 * time.Second      // for the child to stop, and the next one to start
	movedEvery     = 50 * time.Millisecond // how often to look
	passedOnWithin = 2 * time.Second       // by a node that gets an id for which it does not wait
	forgetTimeout  = 15 * time.Second
)

// MoveAway moves an id, and returns the node that has it then.
func (c *Cluster) MoveAway(ctx context.Context, id, to string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, movedWithin, fmt.Errorf("gave up after %v", movedWithin))
	defer cancel()

	report, err := c.Inspect(ctx)
	if err != nil {
		return "", err
	}
	status, _ := FindID(report, id)
	if crontab := cronline.OriginOf(status.Checkpoint).Crontab; crontab != "" {
		noun := "crontab"
		if isSet(report, crontab) {
			noun = "set"
		}
		return "", fmt.Errorf("%q moves only with its %s; move %q instead", id, noun, crontab)
	}
	before := status.Holder
	if before.Node == "" {
		return "", fmt.Errorf("no node runs %q", id)
	}
	if to != "" && nodename.Is(before.Node, to) {
		return before.Node, nil
	}

	// An embedded cluster knows all its standbys, and refuses any other node. A server knows only the next one.
	m := move{id: id, to: to, from: before, isUnchecked: c.server != nil && to != "" && !nodename.Is(before.Next, to)}
	refusal := checkTarget(report, id, to)
	if m.isUnchecked && refusal != nil {
		return "", refusal
	}
	if err := c.Move(ctx, id, to); err != nil {
		return "", cmp.Or[error](refusal, plainError{err})
	}
	return m.await(ctx, c.Inspect)
}

// checkTarget returns an error if a node with the name to is ineligible for an id, or stands aside because of its
// revision. Other nodes with that name do not count, because they probably run other ids on the same host.
func checkTarget(report highlander.Report, id, to string) error {
	for _, m := range report.Members {
		if to == "" || !nodename.Is(m.Node, to) || !m.SilentSince.IsZero() {
			continue
		}
		why := rollout.WhyAside(report, id, m, time.Now())
		if text := problems.WhyIneligible([]highlander.Member{m}, id); text != "" {
			why = errors.New(text)
		}
		if why != nil {
			return fmt.Errorf("%s does not wait for %q: %w", to, id, why)
		}
	}
	return nil
}

// move is a move that the cluster has accepted.
type move struct {
	id, to string
	from   highlander.Holder

	// isUnchecked says that the node named to may not wait for the id. A server then shows it as the
	// holder until it has passed the id on, perhaps to the node that had it.
	isUnchecked bool
}

// await returns the node that has the id after the move.
func (m move) await(ctx context.Context, inspect func(context.Context) (highlander.Report, error)) (string, error) {
	var pause highlander.Pause
	var arrivedAt time.Time
	for {
		report, err := inspect(ctx)
		if err == nil {
			pause = report.Pause
		}
		status, _ := FindID(report, m.id)
		now := status.Holder
		isBack := m.isUnchecked && now.Token != m.from.Token
		switch {
		case err != nil, now.Node == "", now.Node == m.from.Node && !isBack:
			arrivedAt = time.Time{}
		case m.to != "" && !nodename.Is(now.Node, m.to):
			return "", fmt.Errorf("%q runs on %s now: %s does not wait for it, or has stopped answering", m.id, now.Node, m.to)
		case !m.isUnchecked:
			return now.Node, nil
		case arrivedAt.IsZero():
			arrivedAt = time.Now()
		case time.Since(arrivedAt) >= passedOnWithin:
			return now.Node, nil
		}

		if !retry.Sleep(ctx, movedEvery) {
			if !arrivedAt.IsZero() {
				return "", fmt.Errorf("%q has only just gone to %s after %v; see whether it stays there", m.id, now.Node, movedWithin)
			}
			return "", cmp.Or(err, notMovedError(m.id, m.from.Node, pause))
		}
	}
}

// notMovedError says why no other node has an id when the time for its move is up.
func notMovedError(id, from string, pause highlander.Pause) error {
	if pause.Cause != "" && !pause.CheckpointsOnly {
		return fmt.Errorf("%q has not moved after %v: new leases are paused, as %s; it moves when the pause ends", id, movedWithin, pause.Cause)
	}
	return fmt.Errorf("%q is still on %s after %v: it moves when its child has stopped; a node whose child is done keeps the id", id, from, movedWithin)
}

// Move asks the holder of an id to give it to another node.
func (c *Cluster) Move(ctx context.Context, id, to string) error {
	if c.server != nil {
		return c.server.Move(ctx, id, to)
	}
	return gossip.Move(ctx, c.gossip, id, to)
}

// Send passes a message to the holder of an id.
func (c *Cluster) Send(ctx context.Context, id, message string) error {
	if c.server != nil {
		return c.server.Send(ctx, id, message)
	}
	return gossip.Send(ctx, c.gossip, id, message)
}

// Forget retires an id that has no holder.
func (c *Cluster) Forget(ctx context.Context, id string) error {
	// The cluster checks this too. Asking first gives errors that say what to do.
	report, err := c.Inspect(ctx)
	if err != nil {
		return err
	}
	status, listed := FindID(report, id)
	if !listed {
		return fmt.Errorf(`the cluster does not know %q; "highlander status" lists its ids`, id)
	}
	if set := cronline.OriginOf(status.Checkpoint).Crontab; status.Holder.Node != "" && isSet(report, set) {
		return fmt.Errorf("%q is a job of the set %q, which retires it once Set.List no longer returns it", id, set)
	}
	if status.Holder.Node != "" {
		return fmt.Errorf("%q is held by %s; stop it on all nodes first", id, status.Holder.Node)
	}
	if why := problems.WhyIneligible(report.Members, id); why != "" { // the id would stay listed
		return fmt.Errorf("%q is still wanted, so stop it on all nodes first; %s", id, why)
	}

	if err := engine.ForgetJobs(ctx, report, id, c.forget); err != nil {
		return err
	}
	return c.forget(ctx, id)
}

func isSet(report highlander.Report, id string) bool {
	status, _ := FindID(report, id)
	return cronline.IsSet(status.Checkpoint)
}

func (c *Cluster) forget(ctx context.Context, id string) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, forgetTimeout, fmt.Errorf("no answer within %v", forgetTimeout))
	defer cancel()
	if c.server != nil {
		err = c.server.Forget(ctx, id)
	} else {
		err = gossip.Forget(ctx, c.gossip, id)
	}
	if err != nil {
		return plainError{err}
	}
	return nil
}

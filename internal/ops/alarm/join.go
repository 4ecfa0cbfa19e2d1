package alarm

import (
	"context"
	"errors"
	"sync"
	"time"

	"highlander"
)

// ReportSlowJoin reports a node that is slow to join its cluster, which no [Watcher] can do because watchers
// start after the join. If joined is not closed within [ReportAfter], it sends a message about id, and a
// recovery once joined is closed. It returns when the node has joined and these messages are sent, or when ctx
// ends. It calls cluster only after joined is closed.
func ReportSlowJoin(ctx context.Context, id string, joined <-chan struct{}, cluster func() highlander.Cluster, to Receivers) {
	since := time.Now()
	outlasts := func(d time.Duration) bool {
		select {
		case <-time.After(d):
			return true
		case <-joined:
		case <-ctx.Done():
		}
		return false
	}
	if !outlasts(ReportAfter) {
		return
	}

	problem := noAnswer(id, since, errors.New("this node has not joined it yet; see its log"))
	failure := ofProblems([]idProblem{{id: id, since: since, problem: problem}})
	recovery := ofRecovery(&alert{ID: id, Kind: NoAnswer, Since: since.Unix()}, highlander.IDStatus{}, nil)

	dueAt := time.Now()
	isFalseAlarm := func() bool {
		select {
		case <-joined:
		default:
			return false
		}
		ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
		defer cancel()
		holder, err := cluster().Lookup(ctx, id)
		return err == nil && wasHeldAt(holder, dueAt)
	}

	var notifying sync.WaitGroup
	defer notifying.Wait()
	if to.Notify != nil {
		notifying.Go(func() {
			for m, pauses := failure, callPauses(); to.Notify(m) != nil; m.Retries++ {
				if !pauses.Sleep(ctx) || isFalseAlarm() {
					return
				}
			}
			for outlasts(remindAfter) {
				to.notifyUntilDone(ctx, asReminder(failure))
			}
			to.notifyUntilDone(ctx, recovery)
		})
	}

	to.send(failure)
	select {
	case <-joined:
		to.send(recovery)
	case <-ctx.Done():
	}
}

// notifyUntilDone runs --notify for m, and retries with backoff until it succeeds or ctx ends.
func (r Receivers) notifyUntilDone(ctx context.Context, m Message) {
	pauses := callPauses()
	for ; ctx.Err() == nil && r.Notify(m) != nil; m.Retries++ {
		pauses.Sleep(ctx)
	}
}

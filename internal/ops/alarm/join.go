package alarm

import (
	"context"
	"errors"
	"sync"
	"time"

	"highlander"
)

// ReportSlowJoin sends a message about an id unless joined is closed within [ReportAfter], and its
// recovery when it is closed. It returns after that, or when ctx ends. No [Watcher] runs before a join.
// cluster is called only after the join.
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
			for pauses := callPauses(); to.Notify(failure) != nil; {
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

	to.Send(failure)
	select {
	case <-joined:
		to.Send(recovery)
	case <-ctx.Done():
	}
}

// notifyUntilDone repeats a call until it succeeds or ctx ends.
func (r Receivers) notifyUntilDone(ctx context.Context, m Message) {
	pauses := callPauses()
	for ctx.Err() == nil && r.Notify(m) != nil {
		pauses.Sleep(ctx)
	}
}

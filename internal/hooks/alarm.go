package hooks

import (
	"context"
	"maps"
	"time"
)

// CrashLoopFailures is how many consecutive failures of a child are a crash loop.
const CrashLoopFailures = 3

type alarmKey struct{}

// WithAlarm returns a context in which a singleton calls alarm when a run of a job has failed for
// good, a crash loop begins, or a child has failed and will not run again (final). That happens on one
// node of the cluster. alarm gets the singleton's context, and must not block.
// F is highlander.Failure, which this package cannot import.
func WithAlarm[F any](ctx context.Context, alarm func(ctx context.Context, id string, failure F, final bool)) context.Context {
	return context.WithValue(ctx, alarmKey{}, alarm)
}

// OnAlarm is [WithAlarm] for all singletons of a node, whatever their contexts, until stop is called. It reports
// false, and does nothing, if the node has such a function already.
func OnAlarm[F any](n *Node, alarm func(ctx context.Context, id string, failure F, final bool)) (stop func(), ok bool) {
	return func() { n.alarm.Store(nil) }, n.alarm.CompareAndSwap(nil, new(any(alarm)))
}

// RaiseAlarm calls the function of [OnAlarm] if n has one, and otherwise that of [WithAlarm] if ctx has one.
func RaiseAlarm[F any](ctx context.Context, n *Node, id string, failure F, final bool) {
	receiver := ctx.Value(alarmKey{})
	if ofNode := n.alarm.Load(); ofNode != nil {
		receiver = *ofNode
	}
	if alarm, ok := receiver.(func(context.Context, string, F, bool)); ok {
		alarm(ctx, id, failure, final)
	}
}

// ServedID describes an id for which a singleton of this node is in Serve.
type ServedID struct {
	NoRestart bool // each failure of the child is final
	count     int  // of the singletons
}

// NoteServing lists id in [Node.ServedIDs] until done is called.
func (n *Node) NoteServing(id string, noRestart bool) (done func()) {
	add := func(count int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.served == nil {
			n.served = map[string]ServedID{}
		}
		if n.served[id] = (ServedID{noRestart, n.served[id].count + count}); n.served[id].count == 0 {
			delete(n.served, id)
		}
	}
	add(1)
	return func() { add(-1) }
}

// ServedIDs returns the ids of the node's singletons that are in Serve, whether or not they have their leases.
func (n *Node) ServedIDs() map[string]ServedID {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.served)
}

// Notifier marks a service that only reports on the other services, by being embedded under an unexported name. A
// supervisor stops it after them, and does not count it for [RunsOwnServices].
type Notifier struct{}

func (Notifier) notifies() {}

// IsNotifier reports whether s embeds [Notifier].
func IsNotifier(s Service) bool {
	_, ok := s.(interface{ notifies() })
	return ok
}

// NotifyTimeout is how long the command or function that sends a message may take.
const NotifyTimeout = 20 * time.Second

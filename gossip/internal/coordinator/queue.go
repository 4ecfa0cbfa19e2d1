package coordinator

import (
	"slices"
	"time"

	"highlander/internal/hooks"
)

// requestQueue holds the loads and saves that the coordinator has received but not served yet.
type requestQueue struct {
	requests  []queuedRequest // in the order of their arrival
	drainedAt time.Duration   // when drain last ran
}

// queuedRequest is a Request together with its sender.
type queuedRequest struct {
	Request
	from   *peer
	stream Stream // the stream on which the request arrived; zero for this node's own request
}

// isStreamCurrent reports whether the stream on which the request arrived is still the sender's open stream.
// If it is not, the request needs no reply, because the sender repeats it on its next stream.
func (r queuedRequest) isStreamCurrent() bool { return r.stream == r.from.follower.stream }

func (q *requestQueue) isEmpty() bool { return len(q.requests) == 0 }

func (q *requestQueue) add(from *peer, r Request) {
	q.requests = append(q.requests, queuedRequest{Request: r, from: from, stream: from.follower.stream})
}

// addAll queues all requests in a message from a follower.
func (q *requestQueue) addAll(from *peer, m Message) {
	for slot, requests := range [...][]Request{hooks.MainSlot: m.Requests, hooks.JobSlot: m.JobRequests} {
		for _, r := range requests {
			r.slot = hooks.Slot(slot)
			q.add(from, r)
		}
	}
}

func (q *requestQueue) removeAll(from *peer) {
	q.requests = slices.DeleteFunc(q.requests, func(r queuedRequest) bool { return r.from == from })
}

// drain calls serve for each request whose sender holds the lease, and removes the request from the queue. It
// drops obsolete requests without serving them. A request stays queued while the coordinator is waiting for
// the id's holder to resend its claims. serve must not change the queue.
func (q *requestQueue) drain(l *list, now time.Duration, serve func(r queuedRequest, holder *claim)) {
	q.drainedAt = now
	q.requests = slices.DeleteFunc(q.requests, func(r queuedRequest) (done bool) {
		switch c := r.from.claims[r.Claim]; {
		case c == nil || !c.isLease():
			// The lease has ended, so drop the request.
		case !r.isStreamCurrent() || r.Token < c.Token:
			// The request arrived on an earlier stream, or carries an earlier token. Drop it, because the
			// holder repeats it on its new stream or with its new token.
		case l.entry(c.ID).awaitsHolderClaims():
			return false
		default:
			serve(r, c)
		}
		return true
	})
}

package coordinator

import (
	"slices"

	"highlander/internal/hooks"
)

// requestQueue has the loads and saves that the coordinator has not served yet.
type requestQueue struct {
	requests []queuedRequest // in the order of their arrival
}

// queuedRequest is a request with its origin.
type queuedRequest struct {
	Request
	from   *peer
	stream Stream // on which it arrived; zero for a request of this node
}

// isStreamCurrent reports whether the sender still has the stream of the request. If not, it
// repeats the request on its next stream.
func (r queuedRequest) isStreamCurrent() bool { return r.stream == r.from.follower.stream }

func (q *requestQueue) isEmpty() bool { return len(q.requests) == 0 }

func (q *requestQueue) add(from *peer, r Request) {
	q.requests = append(q.requests, queuedRequest{Request: r, from: from, stream: from.follower.stream})
}

// addAll adds the requests in a message of a follower.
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

// drain passes the requests of the holders on the list to serve, which must not change the queue.
// It drops obsolete requests, and keeps the requests for ids whose holder is not settled.
func (q *requestQueue) drain(l *list, serve func(r queuedRequest, holder *claim)) {
	q.requests = slices.DeleteFunc(q.requests, func(r queuedRequest) (done bool) {
		switch c := r.from.claims[r.Claim]; {
		case c == nil || !c.isLease():
			// The lease is over.
		case !r.isStreamCurrent() || r.Token < c.Token:
			// The holder repeats the request on its new stream, or with its new token.
		case l.entry(c.ID).hasUnsettledHolder():
			return false
		default:
			serve(r, c)
		}
		return true
	})
}

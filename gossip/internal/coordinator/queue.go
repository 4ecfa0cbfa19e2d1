package coordinator

import "highlander/internal/hooks"

// queuedRequest is a request that the coordinator has not served yet.
type queuedRequest struct {
	Request
	from   *peer
	stream Stream
}

// receiveRequests queues the requests in a message of a follower.
func (n *Node) receiveRequests(p *peer, m Message) {
	for slot, requests := range [...][]Request{hooks.MainSlot: m.Requests, hooks.JobSlot: m.JobRequests} {
		for _, r := range requests {
			r.slot = hooks.Slot(slot)
			n.queue = append(n.queue, queuedRequest{Request: r, from: p, stream: p.follower.stream})
		}
	}
}

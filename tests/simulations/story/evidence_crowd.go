package story

import (
	"slices"
	"time"
)

// deadRestingNodes returns the processes that have died in a rest, and that the cluster may have listed
// during a span. Another process must watch such a session for its rest and a TTL to expire it. If that
// process rests too, it then waits for its turn, which takes up to an eighth of the TTL.
func (e *evidence) deadRestingNodes(during Span) []*Process {
	return filter(e.Processes, func(p *Process) bool {
		return slices.ContainsFunc(e.Rests, func(r Rest) bool {
			if wasLastRest := r.Node == p.Node && r.extended(noticeTime).overlaps(Span{p.Stopping, p.To}); !wasLastRest {
				return false
			}
			left, ok := e.sessionLeftBy(p, r.length()+e.cluster.ttl()/8)
			return ok && left.overlaps(during)
		})
	})
}

// crowdRollCalls returns the spans in which new leases may have been paused after a switch-over, although all
// nodes were alive. A roll call needs two renewals from each resting node, and the time between them grows with
// the square of the crowd: see the section Crowds in docs/design/server-protocol.md.
func (e *evidence) crowdRollCalls() []Span {
	var spans []Span
	for _, s := range e.SwitchOvers {
		reconnecting := Span{s.To, s.To + e.cluster.reconnectTime()}
		nodes := len(filter(e.Processes, func(p *Process) bool { return p.overlaps(reconnecting) }))
		if size := int(e.cluster.CrowdSize); size > 0 && nodes > size {
			base := min(nodes, size*5/2)
			interval := answerInterval * time.Duration(nodes*nodes) / time.Duration(base*base)
			spans = append(spans, reconnecting.extended(min(2*interval, e.cluster.ttl())))
		}
	}
	return spans
}

package coordinator

import "slices"

// This file recognizes the second holders that docs/design/embedded-protocol.md lists as known limits
// without a quorum.

// isKnownLimit reports whether the protocol cannot keep p from getting an id that holder has.
func (r *run) isKnownLimit(p, holder *process) bool {
	return r.isStranded(p, holder) || r.isStranded(holder, p)
}

// noteJoin notes whether p, which has just joined, takes itself for the coordinator only because
// memberlist has not reported the real coordinator yet.
func (r *run) noteJoin(p *process) {
	// It may still follow a node that has ended.
	if slices.ContainsFunc(r.processes(), func(q *process) bool {
		return p.sees[q] && byAge(q.node.members.self.Peer, p.node.members.self.Peer) < 0
	}) {
		return
	}
	for _, q := range r.processes() {
		if c := coordinatorOf(q); p.sees[q] && c != nil && c != p && !p.sees[c] {
			p.onlyLinks = append(p.onlyLinks, q)
		}
	}
}

// isStranded reports whether the coordinator of p has lost all its links to the cluster before it
// has heard of other.
func (r *run) isStranded(p, other *process) bool {
	c := coordinatorOf(p)
	if r.profile.quorum || c == nil || len(c.onlyLinks) == 0 {
		return false
	}
	return haveEnded(c.onlyLinks) && c.node.members.find(other.name) == nil
}

// coordinatorOf returns the process that p follows, or nil if that has ended.
func coordinatorOf(p *process) *process {
	c := p.node.Coordinator()
	if q := p.w.hostOf(c).process; q != nil && q.name == c.Name {
		return q
	}
	return nil
}

func haveEnded(all []*process) bool {
	return !slices.ContainsFunc(all, func(p *process) bool { return p.alive })
}

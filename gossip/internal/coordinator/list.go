package coordinator

import (
	"cmp"
	"slices"
	"strconv"

	"highlander"
)

// entry is an id on the coordinator's list.
type entry struct {
	id       string
	claims   []*claim
	changed  bool
	deferred bool   // it is in Node.deferred
	placed   bool   // the rebalancer looks at it
	movesTo  string // the node that gets the id next, even if others have waited longer; a move sets it
}

// claim is a Claim on the coordinator's list, with the peer that made it.
type claim struct {
	Claim
	peer  *peer
	renew bool // it needs a new token: another coordinator may have given the same id away with a higher one

	// For placement. The times are those of the cluster.
	inherited  int64 // placement.Candidate.Inherited
	countsFrom int64 // the end of its probation; zero if it is not on probation
	pins       int   // how often the holder has pinned it
}

// receiveHello replaces the claims of the sender. If the sender was frozen so briefly that its
// last stream is still open, the sender stays in its group.
func (n *Node) receiveHello(s Stream, m Message) {
	h := m.Hello
	p := n.peerFor(h.From)
	n.heardFrom(p)
	p.lastMessageAt = n.now
	group := h.Group
	switch {
	case group == "" && p.stream != 0:
		group = p.group
	case group == n.self.Name && group != p.group:
		group = "before " + group // it still follows this node, which has given it up; no node name has a space
	}
	if p.stream == s && h.Group == n.self.Name && n.self.group == "" {
		n.self.group = n.self.Name // this node has stalled, and its followers have waited for it
	}
	if p.stream != 0 && p.stream != s {
		n.close(p.stream)
		delete(n.streams, p.stream)
	}
	isNew := p.stream != s && h.Group == "" && len(m.Claims) == 0
	if p.stream != s {
		p.requests = 0
		p.resetStream(generationOf(m))
	}
	p.requests = max(p.requests-1, 0)
	n.setClaims(p, group, m.Claims)
	p.claimsKnown = p.requests == 0 // else these claims may be older than the last request
	p.stream, n.streams[s] = s, p
	n.answerHello(p, isNew)
}

// answerHello tells p who is there. A new node also gets all checkpoints at once: in a rolling
// deploy, it may soon be the only node.
func (n *Node) answerHello(p *peer, isNew bool) {
	peers := []Peer{n.coordinator.Peer}
	if n.coordinator == n.self {
		peers = n.Members()
	}

	upload := isNew && p.generation == extended && len(n.table.checkpoints) > 0
	n.send(p.stream, Message{Peers: peers, Uploaded: !upload, ServesJobs: true})
	if upload {
		n.uploadCheckpoints(p.stream)
	}
}

// setClaims replaces all claims of p.
func (n *Node) setClaims(p *peer, group string, claims []Claim) {
	n.forgetClaims(p)
	p.claimsKnown, p.group = true, group
	for _, c := range claims {
		n.updateClaim(p, c)
	}
	n.newcomers = append(n.newcomers, p.Peer)
}

// forgetClaims removes the claims of p from the list: p is gone, or will send them again.
func (n *Node) forgetClaims(p *peer) {
	p.detach()
	for _, c := range p.sortedClaims() {
		n.removeClaim(c)
	}
	clear(p.claims)
}

// updateClaim puts a claim of p on the list, or removes it if it is over.
func (n *Node) updateClaim(p *peer, c Claim) {
	if old := p.claims[c.Number]; old != nil {
		if c.Over && old.Token != 0 {
			n.noteRelease(old, c.Condition)
		}
		n.removeClaim(old)
		delete(p.claims, c.Number)
	}
	if c.Over {
		return
	}
	e := n.ids[c.ID]
	if e == nil {
		e = &entry{id: c.ID}
		n.ids[c.ID] = e
	}
	added := &claim{Claim: c, peer: p}
	p.claims[c.Number] = added
	e.claims = append(e.claims, added)
	p.load.Add(added.load())
	n.watchPlacement(e, c)
	n.topToken = max(n.topToken, c.Token)
	n.markChanged(e)
}

func (n *Node) removeClaim(c *claim) {
	e := n.ids[c.ID]
	e.claims = slices.DeleteFunc(e.claims, func(o *claim) bool { return o == c })
	c.peer.load.Remove(c.load())
	n.markChanged(e)
}

// markChanged makes the next decide choose the holder of an id again.
func (n *Node) markChanged(e *entry) {
	if e.placed {
		n.rebalancer.passAt = 0
	}
	if !e.changed {
		e.changed = true
		n.changed = append(n.changed, e)
	}
}

// groupSizes counts the nodes of each group. complete is false if the list may lack a lease.
func (n *Node) groupSizes() (sizes map[string]int, complete bool) {
	if len(n.unreadable) > 0 {
		return nil, false
	}

	sizes = map[string]int{}
	allKnown := true
	for _, p := range n.peers {
		if p.presence == gone {
			continue
		}
		if !p.claimsKnown && !n.canDecideWithout(p) {
			return nil, false
		}
		allKnown = allKnown && p.claimsKnown
		sizes[p.group]++
	}
	delete(sizes, "") // these nodes are new or were frozen: they are no group

	// When groups meet, a slow node may have been in either, and its tokens have to be renewed.
	return sizes, allKnown || len(sizes) == 1
}

// hasCompleteList reports whether this node is the coordinator, knows all leases, and has decided
// about all changes.
func (n *Node) hasCompleteList() bool {
	if n.coordinator != n.self || len(n.changed) > 0 {
		return false
	}
	_, complete := n.groupSizes()
	return complete
}

// decide chooses the holders of all ids that have changed. It does nothing until the list
// is complete.
func (n *Node) decide() {
	sizes, complete := n.groupSizes()
	if !complete {
		return
	}
	if len(n.newcomers) > 0 {
		n.renewTokens(sizes)
	}
	n.retryGrants()
	for i := 0; i < len(n.changed); i++ { // chooseHolder may append
		n.changed[i].changed = false
		n.chooseHolder(n.changed[i], sizes)
	}
	n.changed = n.changed[:0]
	if len(n.newcomers) > 0 {
		n.mergeGroups()
	}
}

// renewTokens marks the leases that need a higher token. When groups meet, or a node was
// frozen, another coordinator may have granted the same id meanwhile.
func (n *Node) renewTokens(sizes map[string]int) {
	for _, p := range n.peers {
		if len(sizes) > 1 || p.group == "" {
			for _, c := range p.sortedClaims() {
				if c.Token != 0 {
					c.renew = true
					n.markChanged(n.ids[c.ID])
				}
			}
		}
	}
}

// chooseHolder leaves an id with one holder. Of several holders it keeps the one from the
// larger group, or else the one with the older lease. A free id goes to who is next.
func (n *Node) chooseHolder(e *entry, sizes map[string]int) {
	// A slow node may have released its lease meanwhile. Its next Hello marks the id as changed.
	if slices.ContainsFunc(e.claims, isUnsettledHolder) {
		return
	}

	var holder *claim
	var lost []*claim
	for _, c := range e.claims {
		switch {
		case c.Token == 0:
		case holder == nil:
			holder = c
		case cmp.Or(sizes[c.peer.group]-sizes[holder.peer.group], cmp.Compare(holder.Won, c.Won), compareAge(holder, c)) > 0:
			holder, lost = c, append(lost, holder)
		default:
			lost = append(lost, c)
		}
	}
	for _, c := range lost {
		n.noteConflict(c, holder)
		n.removeClaim(c)
		delete(c.peer.claims, c.Number)
		n.sendClaim(c.peer, Claim{Number: c.Number, Over: true})
	}
	n.applyHistory(e)
	next := n.next(e, "", nil)
	switch {
	case holder == nil && next != nil && !n.mayGrant(next):
		n.deferGrant(e)
	case holder == nil && next != nil:
		e.movesTo, next.Won = "", n.Clock()
		n.grant(next)
	case holder != nil && (holder.renew || holder.Token < n.table.topToken(e.id)):
		n.grant(holder)
	case len(e.claims) == 0 && !e.changed:
		delete(n.ids, e.id)
	}
	n.updateRecord(e.id)
	n.applyHistory(e) // for the new holder, and a death that has just been noted
}

func isUnsettledHolder(c *claim) bool { return c.Token != 0 && !c.peer.claimsKnown }

func compareAge(a, b *claim) int {
	return cmp.Or(cmp.Compare(a.Since, b.Since), byAge(a.peer.Peer, b.peer.Peer), cmp.Compare(a.Number, b.Number))
}

// grant gives a claim a token above all others.
func (n *Node) grant(c *claim) {
	n.topToken = max(n.topToken+1, uint64(n.Clock()), n.table.topToken(c.ID)+1)
	c.peer.load.Remove(c.load())
	c.Token, c.renew = n.topToken, false
	c.peer.load.Add(c.load())
	n.self.group = n.self.Name
	r := n.table.get(c.ID)
	inherited := highlander.Condition{Failure: r.Last.Condition.Failure}
	n.sendClaim(c.peer, Claim{Number: c.Number, Token: c.Token, Won: c.Won, Condition: inherited, WasForgotten: r.isForgotten()})
}

// sendClaim tells a peer what the coordinator has decided about its claim.
func (n *Node) sendClaim(p *peer, c Claim) {
	if p == n.self {
		n.applyDecision(c)
	} else {
		n.send(p.stream, Message{Claims: []Claim{c}})
	}
}

// AskToMove asks the holder of id to release its lease, if that is still the lease won at the time
// won: so a request may be repeated. Node to gets id next; if to is
// empty, the node that is next in order. refused says why the lease cannot move, or is "".
// Only the coordinator may call AskToMove.
func (n *Node) AskToMove(id string, won int64, to string) (refused string) {
	e := n.ids[id]
	if e == nil || e.holder() == nil {
		return "no node has it"
	}
	holder := e.holder()
	next := n.next(e, to, holder.peer)
	switch {
	case holder.Won != won:
		return ""
	case !holder.peer.claimsKnown:
		return "its holder does not answer"
	case next == nil && to == "":
		return "no other node waits for it"
	case next == nil:
		return "node " + strconv.Quote(to) + " does not wait for it"
	}
	e.movesTo = next.peer.Name
	n.sendClaim(holder.peer, Claim{Number: holder.Number, Move: true})
	return ""
}

// mergeGroups puts all peers into the group of this coordinator, and tells them the newcomers:
// the next coordinator must wait for the claims of the newcomers, too. A node gets a group when a
// coordinator knows its claims, or when it grants a lease itself, and loses it when it is frozen.
func (n *Node) mergeGroups() {
	for _, p := range n.peers {
		if p.stream != 0 {
			p.group, n.self.group = n.self.Name, n.self.Name
			n.send(p.stream, Message{Peers: n.newcomers, Group: n.self.Name})
		}
	}
	n.newcomers = nil
}

// Holder is a lease on the coordinator's list.
type Holder struct {
	Claim
	Node string
	Next string // the node that gets the id next; empty: none waits
}

// Holders returns the lease of an id, or all leases if id is empty. ok is false if this node
// is not the coordinator, or if some peers have not sent their claims yet.
func (n *Node) Holders(id string) (holders []Holder, ok bool) {
	if !n.hasCompleteList() {
		return nil, false
	}
	if id != "" {
		if e := n.ids[id]; e != nil {
			holders = n.lease(e)
		}
		return holders, true
	}
	for _, e := range n.ids {
		holders = append(holders, n.lease(e)...)
	}
	return holders, true
}

// lease returns the lease of the id, if a node has it.
func (n *Node) lease(e *entry) []Holder {
	holder := e.holder()
	if holder == nil {
		return nil
	}
	h := Holder{Claim: holder.Claim, Node: holder.peer.Name}
	if next := n.next(e, "", nil); next != nil {
		h.Next = next.peer.Name
	}
	return []Holder{h}
}

// holderOf returns the holder of an id on the list, or nil.
func (n *Node) holderOf(id string) *claim {
	if e := n.ids[id]; e != nil {
		return e.holder()
	}
	return nil
}

func (e *entry) holder() *claim {
	if i := slices.IndexFunc(e.claims, func(c *claim) bool { return c.Token != 0 }); i >= 0 {
		return e.claims[i]
	}
	return nil
}

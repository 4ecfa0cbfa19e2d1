package leasing

import (
	"cmp"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// Holder returns the holder of an id, if it has one.
func (n *Node) Holder(id string) (highlander.Holder, bool) {
	if state := n.ids.find(id); state != nil {
		return state.reportedHolder()
	}
	return highlander.Holder{}, false
}

// Holders returns the holders of all ids, sorted by id.
func (n *Node) Holders() []highlander.Holder { return n.ids.holders() }

func (t idTable) holders() []highlander.Holder {
	var holders []highlander.Holder
	for _, id := range t {
		if holder, ok := id.reportedHolder(); ok && !hooks.IsHidden(id.name) {
			holders = append(holders, holder)
		}
	}
	slices.SortFunc(holders, func(a, b highlander.Holder) int { return cmp.Compare(a.ID, b.ID) })
	return holders
}

func (id *idState) reportedHolder() (highlander.Holder, bool) {
	if isGone(id.holder) || id.holder.revision == "" {
		return highlander.Holder{}, false
	}
	holder := highlander.Holder{ID: id.name, Node: id.holder.Node, Meta: id.Meta, Token: id.Token, Since: id.Since}
	if !isGone(id.heir) {
		holder.Next = id.heir.Node
	}
	return holder, true
}

// Members returns the nodes that have a live session, sorted by name.
func (n *Node) Members() []highlander.Member { return n.sessions.members() }

func (t *sessionTable) members() []highlander.Member {
	var members []highlander.Member
	for _, s := range t.byKey {
		if s.Node != "" && s.isLive() {
			members = append(members, s.member())
		}
	}
	return sortedByName(members)
}

func (s *session) member() highlander.Member {
	return highlander.Member{Node: s.Node, Since: s.Since, Release: s.Release}
}

func sortedByName(members []highlander.Member) []highlander.Member {
	slices.SortFunc(members, func(a, b highlander.Member) int { return cmp.Compare(a.Node, b.Node) })
	return members
}

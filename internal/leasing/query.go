package leasing

import (
	"cmp"
	"fmt"
	"slices"

	"highlander"
	"highlander/internal/nodename"
)

// Holder returns the holder of an id, if it has one.
func (n *Node) Holder(id string) (highlander.Holder, bool) {
	if state := n.ids[idKey(id)]; state != nil {
		return n.holderOf(state)
	}
	return highlander.Holder{}, false
}

// Holders returns the holders of all ids, sorted by id.
func (n *Node) Holders() []highlander.Holder {
	var holders []highlander.Holder
	for _, id := range n.ids {
		if holder, ok := n.holderOf(id); ok {
			holders = append(holders, holder)
		}
	}
	slices.SortFunc(holders, func(a, b highlander.Holder) int { return cmp.Compare(a.ID, b.ID) })
	return holders
}

func (n *Node) holderOf(id *idState) (highlander.Holder, bool) {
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
func (n *Node) Members() []highlander.Member {
	var members []highlander.Member
	for _, s := range n.sessions {
		if s.revision != "" && !s.Ended && s.Node != "" {
			members = append(members, highlander.Member{Node: s.Node, Since: s.Since, Release: s.Release})
		}
	}
	slices.SortFunc(members, func(a, b highlander.Member) int { return cmp.Compare(a.Node, b.Node) })
	return members
}

// MoveRequest asks the holder of an id to release it.
type MoveRequest struct {
	Token  uint64 // of the lease that is to be released
	Record Record // to be written, unless Stored
	Stored bool   // the record has the request already
}

// RequestMove returns the request that moves an id to the node named to, or to its heir if to
// is empty. The Token is set even with an error, if the id has a holder.
func (n *Node) RequestMove(id, to string) (MoveRequest, error) {
	state := n.ids[idKey(id)]
	if state == nil || isGone(state.holder) {
		return MoveRequest{}, fmt.Errorf("move %q: %w", id, highlander.ErrNotHeld)
	}

	if state.unreadable != nil {
		return MoveRequest{}, fmt.Errorf("move %q: its record cannot be read: %w", id, state.unreadable)
	}

	request := MoveRequest{Token: state.Token}
	value := state.idValue
	value.Move = state.Token
	if to == "" && isGone(state.heir) {
		return request, fmt.Errorf("move %q: no other node waits for it", id)
	}
	if to != "" {
		heir := n.latestSession(to, state.holder)
		if heir == nil {
			return request, fmt.Errorf("move %q: there is no other node %q", id, to)
		}
		if heir != state.heir {
			value.Heir = heir.key
			value.HeirMeta = ""
		}
	}

	request.Record = Record{key: state.key, revision: state.revision, id: value}
	request.Stored = value == state.idValue
	return request, nil
}

// latestSession returns the session of the latest start of the named node, but not the
// holder's; nil if there is none.
func (n *Node) latestSession(name string, holder *session) (latest *session) {
	for _, s := range n.sessions {
		if s == holder || s.revision == "" || s.Ended || !nodename.Is(s.Node, name) {
			continue
		}
		if latest == nil || s.Since.After(latest.Since) {
			latest = s
		}
	}
	return latest
}

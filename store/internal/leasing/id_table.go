package leasing

import (
	"cmp"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// idTable has every id that this node has seen or wanted, by its key. No id is ever removed, so its
// highest token outlasts the loss of its record.
type idTable map[string]*idState

// get returns the id of a key, and adds it if it is unknown.
func (t idTable) get(key string, now Instant) *idState {
	id := t[key]
	if id == nil {
		id = &idState{stored: newStored(key, now), agendaEntry: agendaEntry{deadline: Never, heapIndex: notScheduled}}
		t[key] = id
	}
	return id
}

// getByName is like get, for an id as users write it.
func (t idTable) getByName(name string, now Instant) *idState {
	id := t.get(idKey(name), now)
	id.name = name
	return id
}

// find returns the id of a name, or nil.
func (t idTable) find(name string) *idState { return t[idKey(name)] }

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

// anyRecord returns the record of some id that is stored and readable.
func (t idTable) anyRecord() (_ Record, found bool) {
	for _, id := range t {
		if id.revision != "" && id.unreadable == nil {
			return Record{key: id.key, revision: id.revision, id: id.idValue}, true
		}
	}
	return Record{}, false
}

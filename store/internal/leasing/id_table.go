package leasing

import (
	"cmp"
	"slices"

	"highlander"
	"highlander/internal/hooks"
)

// idTable maps record keys to all ids that this node has seen or claimed. An entry outlasts its record, so
// the node remembers an id's highest token even if the server loses the record. Only Node.dropPurged removes entries.
type idTable map[string]*idState

// get returns the id with the given record key, and adds an entry if the id is unknown.
func (t idTable) get(key string, now Instant) *idState {
	id := t[key]
	if id == nil {
		id = &idState{stored: newStored(key, now), agendaEntry: agendaEntry{deadline: Never, heapIndex: notScheduled}}
		t[key] = id
	}
	return id
}

// getByName is like get, but takes the id's name instead of its record key.
func (t idTable) getByName(name string, now Instant) *idState {
	id := t.get(idKey(name), now)
	id.name = name
	return id
}

// find returns the id with the given name, or nil if it is unknown.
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

// acceptStoredCheckpoints discards this node's copies of all data that the server no longer stores.
func (t idTable) acceptStoredCheckpoints() {
	for _, id := range t {
		for _, c := range id.checkpoints {
			if c != nil {
				c.acceptStored()
			}
		}
	}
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

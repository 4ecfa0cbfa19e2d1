package leasing

import (
	"slices"
	"time"
)

// Changes is what the watch has reported: see store.Changes.
type Changes struct {
	All     bool
	Forgot  bool
	Records []Record

	// These are read only together with All.
	Delay      time.Duration
	Process    string // store.DeathProver.Process
	TokenFloor uint64 // store.TokenFloor
}

// withMissing adds the records that this node knows and that are not stored any more.
func withMissing(records []Record, sessions *sessionTable, ids idTable) []Record {
	present := make(map[string]bool, len(records))
	for _, r := range records {
		present[r.key] = true
	}
	for key := range sessions.byKey {
		if !present[key] {
			records = append(records, Record{key: key})
		}
	}
	for key, id := range ids {
		if !present[key] {
			records = append(records, Record{key: key})
		}
		for _, c := range id.checkpoints {
			if c != nil && !present[c.key] {
				records = append(records, Record{key: c.key})
			}
		}
	}
	return records
}

// revealLostWrites reports whether records show that the server has gone back in time. Among ordinary
// changes only sessions count: an id may have been set back by hand, and then its holder restores it.
func revealLostWrites(records []Record, all bool, sessions *sessionTable, ids idTable) bool {
	return slices.ContainsFunc(records, func(r Record) bool {
		isNodesSession := r.isSession() && r.session.Node != "" // a session that the rule Missing has created has no node
		return (all || isNodesSession) && r.isOutdated(sessions, ids)
	})
}

// isOutdated reports whether a record is older than the one that this node knows: the server
// has lost writes, as after a restore from a backup.
func (r Record) isOutdated(sessions *sessionTable, ids idTable) bool {
	if r.revision == "" || r.unreadable != nil { // perhaps deleted or edited, and not lost
		return false
	}
	if s := sessions.byKey[r.key]; s != nil {
		// A store may keep the beat of a live session elsewhere, and so lose it when the session ends.
		return r.session.Beat != 0 && r.session.Beat < s.Beat
	}
	id := ids[r.key]
	return id != nil && r.id.Token < id.Token
}

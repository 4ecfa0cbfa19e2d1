package leasing

import (
	"slices"
	"time"
)

// Changes is one report of the watch. It is the decoded form of store.Changes.
type Changes struct {
	// All means that Records is a snapshot of all stored records, and not a list of changes.
	All bool

	// Forgot means that the server may have lost its latest writes, as in a fail-over.
	Forgot bool

	// Records lists the reported records. A deleted record has an empty revision.
	Records []Record

	// The following fields are ignored unless All is true.
	Delay      time.Duration // the poll interval of the watch; zero if it does not poll
	Process    string        // identifies this process to store.DeathProver, so other nodes can prove its death
	Server     string        // the server's identity; "" if it cannot be a former primary, or the store cannot probe
	TokenFloor uint64        // new tokens must exceed this value, which comes from store.TokenFloor
}

// withMissing adds to a snapshot a deletion for each record that this node knows but the snapshot lacks. A
// deletion is a Record that has only a key.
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

// revealLostWrites reports whether any of the records is older than the version that this node has already
// seen, which means that the server has lost writes.
//
// In a snapshot, it checks both ids and sessions. In a list of changes, it checks only sessions. An older id
// record in such a list is treated as a manual edit, which pauses only that id (rule Doubt).
func revealLostWrites(records []Record, isSnapshot bool, sessions *sessionTable, ids idTable) bool {
	return slices.ContainsFunc(records, func(r Record) bool {
		// A session without a node name is a placeholder for a deleted session (rule Missing). Its Beat is 1,
		// so it looks older than the deleted session even if no write was lost.
		isNodesSession := r.isSession() && r.session.Node != ""
		return (isSnapshot || isNodesSession) && r.isOutdated(sessions, ids)
	})
}

// isOutdated reports whether r is older than the version of the record that this node has already seen, as
// happens when a backup is restored.
func (r Record) isOutdated(sessions *sessionTable, ids idTable) bool {
	// A deleted or unreadable record is no evidence of lost writes, because it may have been edited by hand.
	if r.revision == "" || r.unreadable != nil {
		return false
	}
	if s := sessions.byKey[r.key]; s != nil {
		// Beat grows with each renewal, so a lower Beat means an older record. Ignore a Beat of zero: the
		// Kubernetes store keeps Beat in an annotation, which can be lost when the session ends.
		// The end of a session keeps its Beat and is final, so a live record with that Beat is older too.
		isRevived := r.session.Beat == s.Beat && s.Ended && !r.session.Ended
		return r.session.Beat != 0 && (r.session.Beat < s.Beat || isRevived)
	}
	id := ids[r.key]
	return id != nil && r.id.Token < id.Token
}

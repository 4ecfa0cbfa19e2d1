package postgres

import (
	"sync"
	"time"
)

// A restore drops the table, and then creates its schema, its function, the table itself, its rows,
// its primary key and its triggers. Hours may pass between these steps. The restore fails if a node
// creates any of them first, so nodes write only to a complete table, and wait for a missing one.

// defaultRecreateDelay is how long a node waits for a restore to create the table.
const defaultRecreateDelay = time.Minute

// restoreState is what the reads and writes of a node have learned about a restore.
type restoreState struct {
	recreateDelay time.Duration

	mu           sync.Mutex
	expected     bool      // the table has existed, or pg_restore has been seen
	missingSince time.Time // zero unless the table was missing at the last check
	unreported   bool      // a restore may have run since the last report of all records
}

// noteExists records that there is a table, which a restore may not have completed yet.
func (r *restoreState) noteExists(complete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expected = true
	r.missingSince = time.Time{}
	r.unreported = r.unreported || !complete
}

// noteMissing records that there is no table, and whether pg_restore is connected to the database.
func (r *restoreState) noteMissing(restoring bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expected = r.expected || restoring
	if r.missingSince.IsZero() {
		r.missingSince = time.Now()
		r.unreported = r.unreported || restoring
	}
}

func (r *restoreState) isMissing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.missingSince.IsZero()
}

// isAwaited reports whether the missing table is still left to a restore.
func (r *restoreState) isAwaited() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.expected && (r.missingSince.IsZero() || time.Since(r.missingSince) < r.recreateDelay)
}

func (r *restoreState) isUnreported() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unreported
}

// report returns true once after a possible restore. A node that started during the restore has no
// other way to know that the records are old.
func (r *restoreState) report() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	unreported := r.unreported
	r.unreported = false
	return unreported
}

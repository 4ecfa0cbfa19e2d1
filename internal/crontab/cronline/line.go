// Package cronline connects a job of package cron to the crontab that it is a line of: the set of
// jobs that serves it, and the command that it runs.
package cronline

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"highlander/internal/hooks"
)

// Line ties a scheduled job to the set of jobs that serves it, such as a crontab. The set puts it
// into the context of the job's Serve. J is cron.Job, which this package cannot import.
//
// The job's holder calls the methods, from one goroutine at a time.
type Line[J any] interface {
	// Pinner is pinned while the job has a run that is expected to end. Until then, placement does
	// not move the set, and a job that is removed from the set is not stopped.
	hooks.Pinner

	Queue

	// Spec returns what the set asks of the job now. It may be called concurrently.
	Spec() Spec[J]

	// Joined reports that the job has saved the effect of a [Spec.Join]. The set then removes that
	// Join from the Spec.
	Joined(*Join)

	// Enter reports whether the job may take ticks. If so, the job calls Leave once it has saved and
	// started what was due. The set waits for Leave before it lets another job take those ticks.
	// idle is true if the job has no open run and nothing to save.
	Enter() bool
	Leave(idle bool)

	// AttemptFailed reports that an attempt on this node has not succeeded. It does not block.
	AttemptFailed()

	// Changed receives a value when the result of Spec, Enter, DelayForEarlierRuns or TakeSlot may have changed.
	Changed() <-chan struct{}

	// Lifetime ends when the node stops serving the set. A job may be stopped long before that.
	Lifetime() context.Context
}

// Spec is what a set asks of one of its jobs.
type Spec[J any] struct {
	Job    *J // replaces the job that was wrapped, unless it is nil; what it points to never changes
	Origin Origin
	Join   *Join // nil unless the job is new to a named set, or has returned to it
	Paused bool  // the whole set is paused
}

// Origin is the part of a job's state that says which line of which crontab it is.
type Origin struct {
	// Source is dropped by a holder of release 0.3, which could not keep it up to date.
	Source Source `json:"source,omitzero"`

	// The rest is zero unless the crontab has a name.
	Crontab string `json:"crontab,omitempty"`
	Command string `json:"command,omitempty"` // a digest
	Parts   string `json:"parts,omitempty"`   // a digest of each word, or part of a path, of the line and its variables
	Words   string `json:"words,omitempty"`   // one bit for each whole word; releases 0.3 and 0.4 use it, and drop Parts
	NewID   string `json:"new_id,omitempty"`  // a digest of the id that the line takes when it is idle
}

// Becomes reports whether the line is to take an id when it is idle.
func (o Origin) Becomes(id string) bool { return o.NewID == Digest(id) }

// Digest returns what an [Origin] stores of a command or an id.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// OriginOf returns the origin in the checkpoint of a job.
func OriginOf(checkpoint []byte) Origin {
	var state struct {
		Origin Origin `json:"origin"`
	}
	_ = json.Unmarshal(checkpoint, &state) // other checkpoints have none
	return state.Origin
}

// Join is the starting point of a job that is added to a set.
type Join struct {
	After  time.Time // the job takes only later ticks
	Missed time.Time // a tick up to After that the job's predecessor has not started, if any

	// Former is the checkpoint that the line had under another id, if any, and Key is the key of that id.
	Former []byte
	Key    Key

	// Failing is nil unless the runs under that id were failing.
	Failing *hooks.FailedRuns

	// Continues is true if this node has served the line until now, so that this is not a take-over.
	Continues bool
}

type lineKey struct{}

// WithLine returns the context for serving a job of a set.
func WithLine[J any](ctx context.Context, line Line[J]) context.Context {
	return context.WithValue(ctx, lineKey{}, line)
}

// LineOf returns the line in the context of a job, and false if the job is served by itself.
func LineOf[J any](ctx context.Context) (Line[J], bool) {
	line, ok := ctx.Value(lineKey{}).(Line[J])
	return line, ok
}

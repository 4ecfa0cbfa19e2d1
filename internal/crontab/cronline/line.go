// Package cronline has the types through which a job of package cron communicates with the crontab
// that it is a line of, and with the command that it runs.
//
// In this package, a set is the jobs of one crontab on one node, as package jobset serves them. See
// docs/design/life-of-a-tick.md.
package cronline

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"highlander/internal/hooks"
)

// Line is the connection between one job and the set that serves it. The set implements Line, and
// passes it to the job in the context of the job's Serve. J is cron.Job; it is a type parameter
// because package cron imports this package.
//
// The job's holder calls the methods, from one goroutine at a time.
type Line[J any] interface {
	// The job pins its line while it has a run that is expected to end. While the line is pinned,
	// placement does not move the set to another node, and the job is not stopped even if it is
	// removed from the set.
	hooks.Pinner

	Queue

	// Spec returns the job's current settings. Unlike the other methods, it may be called
	// concurrently.
	Spec() Spec[J]

	// Joined tells the set that the job has applied a [Spec.Join] and saved the result. The set
	// then removes that Join from the Spec.
	Joined(*Join)

	// Enter reports whether the job may take ticks now. If it may, the job calls Leave after it has
	// saved and started whatever was due. The set waits for Leave before it lets another job take
	// over those ticks, so that no tick starts twice. idle is true if the job has no open run and
	// nothing to save.
	Enter() bool
	Leave(idle bool)

	// AttemptFailed tells the set that an attempt on this node has not succeeded, so that the set
	// can check whether the node is still eligible. It does not block.
	AttemptFailed()

	// Changed returns a channel that receives a value when the result of Spec, Enter,
	// DelayForEarlierRuns or TakeSlot may have changed.
	Changed() <-chan struct{}

	// Lifetime returns a context that ends when the node stops serving the set. The job's own
	// context can end much earlier, for example when the set loses its lease.
	Lifetime() context.Context
}

// Spec is the current settings that a set has for one of its jobs.
type Spec[J any] struct {
	Job    *J // if not nil, replaces the job given to cron.Wrap; *Job is immutable
	Origin Origin
	Join   *Join // nil unless the job is new to a named set, or has returned to it
	Paused bool  // the whole set is paused
}

// Origin identifies the crontab line that a job comes from. It is saved in the job's state, so that
// later holders can match edited lines with the jobs that they replace.
type Origin struct {
	// A holder of release 0.3 drops Source when it saves the state. That is intended, because it
	// could not keep Source up to date.
	Source Source `json:"source,omitzero"`

	// The remaining fields are set only if the crontab has a name.
	Crontab string `json:"crontab,omitempty"`
	Command string `json:"command,omitempty"` // the [Digest] of the line's command
	Parts   string `json:"parts,omitempty"`   // a short hash of each word and path element of the line and its variables
	Words   string `json:"words,omitempty"`   // a coarser form of Parts, for releases 0.3 and 0.4, which drop Parts
	NewID   string `json:"new_id,omitempty"`  // the [Digest] of the id that the line gets as soon as it has no run
}

// Becomes reports whether id is the new id that the line gets as soon as it has no run.
func (o Origin) Becomes(id string) bool { return o.NewID == Digest(id) }

// Digest returns the short hash that an [Origin] stores in place of a command or an id.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// OriginOf returns the Origin in a job's checkpoint, or the zero Origin for any other checkpoint.
func OriginOf(checkpoint []byte) Origin {
	var state struct {
		Origin Origin `json:"origin"`
	}
	_ = json.Unmarshal(checkpoint, &state) // an error means that the checkpoint is not a job's
	return state.Origin
}

// Join tells a job that is added to a set at which tick to start, and what it inherits from its
// predecessor: the removed job that it replaces, if the line was edited.
type Join struct {
	After  time.Time // the job takes only the ticks after this time
	Missed time.Time // if set, a tick of the predecessor that the job records as missed

	// Former is the predecessor's checkpoint, or nil. Key is the predecessor's [Key].
	Former []byte
	Key    Key

	// Failing is the predecessor's current series of failed runs, or nil.
	Failing *hooks.FailedRuns

	// Continues is true if this node has served the line under its former id until now. The change
	// of id is then no take-over, so an @reboot job does not run again.
	Continues bool
}

type lineKey struct{}

// WithLine returns a context that carries line. A set passes it to the Serve of the line's job.
func WithLine[J any](ctx context.Context, line Line[J]) context.Context {
	return context.WithValue(ctx, lineKey{}, line)
}

// LineOf returns the Line that [WithLine] has put into ctx, and false if the job belongs to no set.
func LineOf[J any](ctx context.Context) (Line[J], bool) {
	line, ok := ctx.Value(lineKey{}).(Line[J])
	return line, ok
}

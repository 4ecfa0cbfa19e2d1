package rollout

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// RevisionState is what a node tells the cluster about its revision. It travels as the node's hint, in the
// form of a URL query, to which later releases may add keys.
type RevisionState struct {
	Node     string
	Revision string

	// Passed makes the node ready. passedAt is when the revision has passed, on whichever node. Release
	// 0.4 gives no time and never takes a pass back, so its passes count as the earliest.
	Passed   bool
	passedAt time.Time

	// Failures counts the failed tries on this node, of which the last has ended at FailedAt. A pass
	// resets these five fields.
	Failures int
	FailedAt time.Time
	RetryAt  time.Time     // zero if no try is left; release 0.4 does not announce its tries
	Died     bool          // that try has killed an earlier process of the host, which could report no error
	lasted   time.Duration // how long the child had run, if it failed after a pass

	idSum string // stands for the id, which may be longer than a hint
}

// RevisionStateOf returns the standing of a member of a report, if it has a revision.
func RevisionStateOf(m highlander.Member) (_ RevisionState, found bool) {
	values, _ := url.ParseQuery(m.Hint) // it skips what it cannot parse
	number := func(key string) int64 {
		n, _ := strconv.ParseInt(values.Get(key), 10, 64) // zero if it is none
		return n
	}

	s := RevisionState{Node: m.Node, Revision: values.Get("revision"), Failures: int(number("failures")), idSum: values.Get("of")}
	if values.Has("passed") {
		s.Passed, s.passedAt = true, time.Unix(number("passed"), 0)
	}
	if s.HasFailed() {
		s.FailedAt, s.Died = time.Unix(number("failed"), 0), values.Has("died")
		s.lasted = time.Duration(number("lasted")) * time.Second
	}
	if values.Has("retry") {
		s.RetryAt = time.Unix(number("retry"), 0)
	}
	return s, s.Revision != ""
}

// hint returns the hint of a node that has this standing.
func (s RevisionState) hint() hooks.Hint {
	values := url.Values{"revision": {s.Revision}, "of": {s.idSum}}
	for key, at := range map[string]time.Time{"passed": s.passedAt, "failed": s.FailedAt, "retry": s.RetryAt} {
		if !at.IsZero() {
			values.Set(key, strconv.FormatInt(at.Unix(), 10))
		}
	}
	if s.HasFailed() {
		values.Set("failures", strconv.Itoa(s.Failures))
		values.Set("lasted", strconv.Itoa(int(s.lasted.Seconds())))
	}
	if s.Died {
		values.Set("died", "true")
	}
	return hooks.Hint(values.Encode())
}

// IsOf reports whether the node runs or waits for an id.
func (s RevisionState) IsOf(id string) bool { return s.idSum == sumOf(id) }

// HasFailed reports whether the revision has failed on this node, and has not passed since.
func (s RevisionState) HasFailed() bool { return s.Failures > 0 }

// isBackingOff reports whether the revision has failed on this node, and no try is due.
func (s RevisionState) isBackingOff(now time.Time) bool {
	return s.HasFailed() && (s.RetryAt.IsZero() || now.Before(s.RetryAt))
}

func sumOf(id string) string {
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%x", sum[:8])
}

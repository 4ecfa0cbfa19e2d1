package revision

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"highlander"
	"highlander/internal/lease"
)

// The pause after a failed try doubles from firstPause to longestPause. Each try interrupts the work,
// so they are rare. The second one still comes within Kubernetes' default deadline for a rollout.
const (
	firstPause   = 5 * time.Minute
	longestPause = time.Hour
)

// Standing is what a node tells the cluster about its revision. It travels as the node's hint, in the
// form of a URL query, to which later releases may add keys.
type Standing struct {
	Node     string
	Revision string
	Passed   bool // for good

	// Failures counts the failed tries on this node, of which the last has ended at FailedAt. Both are
	// zero once the revision has passed.
	Failures int
	FailedAt time.Time
	Died     bool // that try has killed an earlier process of the host, which could report no error

	idSum string // stands for the id, which may be longer than a hint
}

// StandingOf returns the standing of a member of a report, if it has a revision.
func StandingOf(m highlander.Member) (_ Standing, found bool) {
	values, _ := url.ParseQuery(m.Hint) // it skips what it cannot parse
	s := Standing{Node: m.Node, Revision: values.Get("revision"), Passed: values.Has("passed"), idSum: values.Get("of")}
	failures, _ := strconv.Atoi(values.Get("failures"))
	if at, err := strconv.ParseInt(values.Get("failed"), 10, 64); err == nil && failures > 0 {
		s.Failures, s.FailedAt, s.Died = failures, time.Unix(at, 0), values.Has("died")
	}
	return s, s.Revision != ""
}

// hint returns the hint of a node that has this standing.
func (s Standing) hint() lease.Hint {
	values := url.Values{"revision": {s.Revision}, "of": {s.idSum}}
	if s.Passed {
		values.Set("passed", "true")
	}
	if s.HasFailed() {
		values.Set("failures", strconv.Itoa(s.Failures))
		values.Set("failed", strconv.FormatInt(s.FailedAt.Unix(), 10))
	}
	if s.Died {
		values.Set("died", "true")
	}
	return lease.Hint(values.Encode())
}

// IsOf reports whether the node runs or waits for an id.
func (s Standing) IsOf(id string) bool { return s.idSum == sumOf(id) }

// HasFailed reports whether the revision has failed on this node, and has not passed since.
func (s Standing) HasFailed() bool { return s.Failures > 0 }

// RetryAt returns when the pause after the last failure ends. It is zero without a failure.
func (s Standing) RetryAt() time.Time {
	if !s.HasFailed() {
		return time.Time{}
	}
	const maxDoublings = 10 // against an overflow
	return s.FailedAt.Add(min(firstPause<<min(s.Failures-1, maxDoublings), longestPause))
}

func (s Standing) isPausing(now time.Time) bool { return now.Before(s.RetryAt()) }

func sumOf(id string) string {
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%x", sum[:8])
}

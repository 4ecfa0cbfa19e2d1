// Package problems puts a highlander.Report into words, for "highlander status", the page and the
// metrics: what is wrong now, and what has happened. Many ids with the same story share one line.
package problems

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
)

// maxNamed is the size of the largest group whose ids still get a line each.
const maxNamed = 3

// Priority returns a priority for people. One above math.MaxInt32 is the start time of a process.
func Priority(priority int64) string {
	if priority > math.MaxInt32 {
		return "newest"
	}
	return strconv.FormatInt(priority, 10)
}

// Host returns the name of a node without the part that tells its starts apart.
func Host(node string) string { return nodename.Host(node) }

// NameAmong returns the host of a node. If another of the nodes is on that host too, it adds the
// beginning of the rest of the name, as in "vm#3fa1". The page has the same rule.
func NameAmong(node string, nodes ...string) string {
	host := Host(node)
	if slices.ContainsFunc(nodes, func(other string) bool { return other != node && Host(other) == host }) {
		return node[:min(len(node), len(host)+len("#3fa1"))]
	}
	return host
}

// Time returns a time in the local zone, such as "2027-03-01 03:12:00 +01:00" or "2027-03-01 02:12:00 UTC".
// It always has the date and the offset, because a text may be read days later and in another zone.
// Abbreviations such as CST and IST are ambiguous.
func Time(t time.Time) string {
	t = t.Local()
	if _, offset := t.Zone(); offset == 0 {
		return t.Format(time.DateTime) + " UTC"
	}
	return t.Format(time.DateTime + " -07:00")
}

// countIDs returns a text such as "2,000 ids".
func countIDs(n int) string { return groupDigits(n) + " ids" }

func groupDigits(n int) string {
	digits := strconv.Itoa(n)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// Cause says why a lease has ended, as a clause about its node: "m1 died, froze or was cut off".
func Cause(end highlander.LeaseEnd) string {
	if end.Node == "" { // an earlier release did not record it
		return "the holder released the lease"
	}
	return end.Node + " " + reasonPhrase(end.Reason)
}

// predicate says what a node did that ended a lease for a reason.
func reasonPhrase(reason highlander.Reason) string {
	switch reason {
	case highlander.ReasonDied:
		return "died, froze or was cut off"
	case highlander.ReasonDisconnected:
		return "could not reach the server"
	case highlander.ReasonNoQuorum:
		return "lost its quorum"
	case highlander.ReasonIneligible:
		return "failed its eligibility check"
	case highlander.ReasonStopped:
		return "was stopped"
	case highlander.ReasonMoved:
		return "was asked to move it"
	case highlander.ReasonFailed:
		return "released it after the child failed"
	case highlander.ReasonUnhealthy:
		return "found the child unhealthy"
	case highlander.ReasonFinished:
		return "finished it"
	}
	return fmt.Sprintf("released it (%s)", reason)
}

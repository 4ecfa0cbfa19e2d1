package leasing

import (
	"encoding/json"
	"strings"
	"time"

	"highlander"
	"highlander/internal/nodename"
	"highlander/internal/placement"
)

// An id's record carries how its child is doing and how its last leases ended. Both ride on
// writes that happen anyway, or follow them, so they delay no hand-over. They are only hints: a
// node of the first release drops them when it rewrites the record.

// conditionDelay is how long a holder waits before it stores a new condition. A release often
// follows at once, and must not wait for that write.
const conditionDelay = 100 * time.Millisecond

// history is the JSON text of a []highlander.LeaseEnd, the newest first. It is parsed only when
// it is needed, and keeps idValue comparable.
type history string

func (h history) MarshalJSON() ([]byte, error) { return []byte(h), nil }

func (h *history) UnmarshalJSON(text []byte) error {
	*h = history(text)
	return nil
}

func (h history) ends() []highlander.LeaseEnd {
	var ends []highlander.LeaseEnd
	if h == "" || json.Unmarshal([]byte(h), &ends) != nil {
		return nil
	}
	return ends
}

// mentionsHostOf reports, without parsing, whether the history may have a node of the same host.
func (h history) mentionsHostOf(node string) bool {
	return strings.Contains(string(h), nodename.Host(node)+"#") || strings.Contains(string(h), `\`) // a name may be escaped
}

// probation returns for how long a lease that follows this history is left out of spreading.
func (h history) probation() time.Duration {
	if !strings.Contains(string(h), string(highlander.ReasonFailed)) && !strings.Contains(string(h), string(highlander.ReasonUnhealthy)) {
		return 0 // as for most ids, whose hand-overs need not wait for the parser
	}
	return placement.Probation(h.ends())
}

// with returns the history with one more end.
func (h history) with(end highlander.LeaseEnd) history {
	ends := append([]highlander.LeaseEnd{end}, h.ends()...)
	text, err := json.Marshal(ends[:min(len(ends), highlander.MaxHistory)])
	if err != nil { // a time from a damaged record
		return h
	}
	return history(text)
}

// SetCondition sets how the child of a lease is doing.
func (n *Node) SetCondition(number ClaimID, condition highlander.Condition) {
	if c := n.claims[number]; c != nil && c.condition != condition {
		c.condition = condition
		c.conditionAt = n.now
		n.markChanged(c.id)
	}
}

// ownEnd returns the end of a lease of this node.
func (n *Node) ownEnd(c *claim) highlander.LeaseEnd {
	end := highlander.LeaseEnd{Time: n.timeOfDay(), Node: n.config.Name, Reason: c.condition.Reason}
	switch {
	case end.Reason != "":
	case c.stopping: // it could not renew in time
		end.Reason = highlander.ReasonDied
	default:
		end.Reason = highlander.ReasonStopped
	}
	return end
}

// unreleasedEnd returns the end of a lease whose holder is gone and has not released it. That
// also happens in a clean shutdown: a session may end before a release is stored, or just as the
// id is handed to it.
func unreleasedEnd(id *idState) highlander.LeaseEnd {
	end := highlander.LeaseEnd{Time: id.holder.lastRenewal(), Node: id.holder.Node, Reason: highlander.ReasonDied}
	if end.Time.Before(id.Since) {
		end.Time = id.Since
	}
	switch {
	case id.Finished:
		end.Reason = highlander.ReasonFinished
	case id.holder.Closed:
		end.Reason = highlander.ReasonStopped
	}
	return end
}

// lastRenewal returns when a session was last renewed, by the clock of its node. Beat is
// that time in Unix milliseconds, except that the first release counts its renewals, four to a
// TTL. Only the size tells which it is, as the first release drops Format when it expires a session.
func (s *session) lastRenewal() time.Time {
	const maxCount = 1e10
	if s.Beat < maxCount {
		return s.Since.Add(time.Duration(max(s.Beat, 1)-1) * MaxRenewInterval(ttlOf(s.sessionValue)))
	}
	return time.UnixMilli(int64(s.Beat)).UTC()
}

package leasing

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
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

// probation returns for how long a lease that follows this history is on probation.
func (h history) probation() time.Duration {
	if !strings.Contains(string(h), string(highlander.ReasonFailed)) && !strings.Contains(string(h), string(highlander.ReasonUnhealthy)) {
		return 0 // as for most ids, whose hand-overs need not wait for the parser
	}
	return placement.Probation(h.ends())
}

// with returns the history with one more end.
func (h history) with(end highlander.LeaseEnd) history {
	return h.replacedBy(append([]highlander.LeaseEnd{end}, h.ends()...))
}

// amended returns the history with a node's own account of a lease that it has lost. That replaces
// the guess of another node, which knows neither why nor when the child has stopped.
func (h history) amended(lost *endedLease) history {
	ends := h.ends()
	i := slices.IndexFunc(ends, func(e highlander.LeaseEnd) bool {
		return e.Node == lost.end.Node && !e.Time.Before(lost.began) && !e.Time.After(lost.end.Time)
	})
	switch {
	case len(ends) == 0: // the server has lost its data
		ends = append(ends, lost.end)
	case i < 0:
	case lost.end.Reason == highlander.ReasonDied: // a node that was frozen knows only when it woke
		ends[i].Reason = highlander.ReasonDied
	default:
		ends[i] = lost.end
	}
	return h.replacedBy(ends)
}

func (h history) replacedBy(ends []highlander.LeaseEnd) history {
	text, err := json.Marshal(ends[:min(len(ends), highlander.MaxHistory)])
	if err != nil { // a time from a damaged record
		return h
	}
	return history(text)
}

func isLoss(end highlander.LeaseEnd) bool {
	return end.Reason == highlander.ReasonDied || end.Reason == highlander.ReasonDisconnected
}

// amendedHistory returns the history with this node's account of its lost lease, once the record no
// longer shows that lease. It drops the account when it is stored, or cannot be.
func (id *idState) amendedHistory() (_ history, isDue bool) {
	lost := id.lost
	switch {
	case lost == nil || id.revision == "" || id.unreadable != nil:
		return "", false
	case id.holder != nil && (id.Token == lost.token || id.holder.Ended): // the next holder adds an end
		return "", false
	}

	if id.holder != nil {
		lost.noteSuccessor(id.Since)
	}
	value := id.idValue
	value.History = id.History.amended(lost)
	if value.History == id.History || id.Forgotten || value.trimmedToFit() != value {
		id.forgetLost()
		return "", false
	}
	return value.History, true
}

// inferredEnd returns the end of a lease whose holder is gone and has not released it. That
// also happens in a clean shutdown: a session may end before a release is stored, or just as the
// id is handed to it.
func (id *idState) inferredEnd(l liveness) highlander.LeaseEnd {
	if id.isIdle() && id.Idle.End.Node != "" {
		return id.Idle.End
	}
	end := highlander.LeaseEnd{Time: id.holder.lastRenewal(), Node: id.holder.Node, Reason: highlander.ReasonDied}
	if end.Time.Before(id.Since) {
		end.Time = id.Since
	}
	switch {
	case id.Finished:
		end.Reason = highlander.ReasonFinished
	case id.holder.Closed:
		end.Reason = highlander.ReasonStopped
	case l.hasLiveSession(id.holder.Node):
		end.Reason = highlander.ReasonDisconnected
	}
	return end
}

// addEnd adds the end of a lease of this node.
func (v *idValue) addEnd(ended *endedLease) {
	v.History = v.History.with(ended.end)
	v.Failure = v.Failure.updated(ended.condition)
}

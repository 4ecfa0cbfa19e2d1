package hooks

import (
	"net/url"
	"slices"
	"strings"
	"sync"

	"highlander/internal/base/safeerr"
)

const (
	// ineligibleKey is the key in a hint whose value is the error of an eligibility check, followed by the
	// ids whose check has returned that error, one on each line.
	ineligibleKey = "ineligible"

	// maxIneligibleLen limits that part of a hint, so that it fits into the record of a session. It has room
	// for the longest id and the longest error, even if each of their bytes is escaped.
	maxIneligibleLen = 1600
	maxCheckErrorLen = 260
)

// FailedCheck says why a node is not eligible for an id.
type FailedCheck struct{ ID, Error string }

// FailedChecksIn returns the failed eligibility checks in a node's hint.
func FailedChecksIn(hint string) (failed []FailedCheck) {
	values, _ := url.ParseQuery(hint) // on an error, values still has the valid pairs
	for _, value := range values[ineligibleKey] {
		lines := strings.Split(value, "\n")
		for _, id := range lines[1:] {
			failed = append(failed, FailedCheck{ID: id, Error: lines[0]})
		}
	}
	return failed
}

func encodeFailedChecks(failed []FailedCheck) string {
	var values []string
	positions := map[string]int{} // in values, by error
	for _, f := range failed {
		if _, found := positions[f.Error]; !found {
			positions[f.Error] = len(values)
			values = append(values, f.Error)
		}
		values[positions[f.Error]] += "\n" + f.ID
	}
	return url.Values{ineligibleKey: values}.Encode()
}

// NodeHint builds the hint of a node from two parts: what was passed to the node's [Hinter], and the failed
// eligibility checks of its singletons. A node embeds a pointer to it under an unexported name, so it must not
// have exported fields or methods.
type NodeHint struct {
	publish func(text string)

	mu     sync.Mutex
	own    string
	failed []FailedCheck // sorted by id; only those that fit into the hint
}

// NewNodeHint returns an empty hint that calls publish with each new text. Those calls do not overlap.
func NewNodeHint(publish func(text string)) *NodeHint { return &NodeHint{publish: publish} }

func (h *NodeHint) hintOfNode() *NodeHint { return h }

// SetOwnHint implements [Hinter] for the node that has embedded h.
func SetOwnHint(h *NodeHint, hint Hint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.own = hint.Text()
	h.publishAll()
}

// SetIneligible publishes in the hint of a node that its eligibility check for id has failed with err, or
// removes the id if err is nil. If there is no room for all ids, the hint has those that sort first. It does
// nothing if the cluster has no hints.
func SetIneligible(cluster any, id string, err error) {
	node, ok := cluster.(interface{ hintOfNode() *NodeHint })
	if !ok {
		return
	}
	h := node.hintOfNode()
	h.mu.Lock()
	defer h.mu.Unlock()

	failed := slices.DeleteFunc(slices.Clone(h.failed), func(f FailedCheck) bool { return f.ID == id })
	if err != nil {
		failed = append(failed, FailedCheck{ID: id, Error: safeerr.Line(safeerr.ForStorage(err.Error()), maxCheckErrorLen)})
		slices.SortFunc(failed, func(a, b FailedCheck) int { return strings.Compare(a.ID, b.ID) })
	}
	for len(encodeFailedChecks(failed)) > maxIneligibleLen {
		failed = failed[:len(failed)-1]
	}
	if !slices.Equal(failed, h.failed) {
		h.failed = failed
		h.publishAll()
	}
}

func (h *NodeHint) publishAll() { h.publish(joinHints(h.own, encodeFailedChecks(h.failed))) }

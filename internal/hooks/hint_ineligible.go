package hooks

import (
	"net/url"
	"slices"
	"strings"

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

// SetIneligible publishes in the hint of the node that its eligibility check for id has failed with err, or
// removes the id if err is nil. If there is no room for all ids, the hint has those that sort first.
func (n *Node) SetIneligible(id string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	failed := slices.DeleteFunc(slices.Clone(n.failed), func(f FailedCheck) bool { return f.ID == id })
	if err != nil {
		failed = append(failed, FailedCheck{ID: id, Error: safeerr.Line(safeerr.ForStorage(err.Error()), maxCheckErrorLen)})
		slices.SortFunc(failed, func(a, b FailedCheck) int { return strings.Compare(a.ID, b.ID) })
	}
	for len(encodeFailedChecks(failed)) > maxIneligibleLen {
		failed = failed[:len(failed)-1]
	}
	if !slices.Equal(failed, n.failed) {
		n.failed = failed
		n.publishHint()
	}
}

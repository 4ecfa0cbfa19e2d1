package hooks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// hintedNode records the hints that it is given.
type hintedNode struct {
	*NodeHint
	published []string
}

func newHintedNode() *hintedNode {
	n := new(hintedNode)
	n.NodeHint = NewNodeHint(func(text string) { n.published = append(n.published, text) })
	return n
}

func (n *hintedNode) failedChecks() []FailedCheck {
	return FailedChecksIn(n.published[len(n.published)-1])
}

func TestFailedChecksShareTheHintWithItsOtherPart(t *testing.T) {
	n := newHintedNode()
	SetIneligible(n, "b & c", errors.New("no\nmount at postgres://app:s3cret@db/app"))
	SetOwnHint(n.NodeHint, "revision=1")
	SetIneligible(n, "a", errors.New("no disk"))
	if got, want := n.failedChecks(), []FailedCheck{{"a", "no disk"}, {"b & c", "no mount at postgres://app:xxxxx@db/app"}}; !slices.Equal(got, want) {
		t.Errorf("the hint has %q, want %q", got, want)
	}

	SetIneligible(n, "a", errors.New("no disk"))
	SetIneligible(n, "unknown", nil)
	if len(n.published) != 3 {
		t.Errorf("a call without a change was published: %q", n.published)
	}

	SetIneligible(n, "a", nil)
	SetIneligible(n, "b & c", nil)
	if got := n.published[len(n.published)-1]; got != "revision=1" {
		t.Errorf("the hint of an eligible node is %q", got)
	}
}

func TestHintHasTheFirstIDsThatFit(t *testing.T) {
	n := newHintedNode()
	for i := 999; i >= 0; i-- {
		SetIneligible(n, fmt.Sprintf("job-%03d", i), errors.New("no disk"))
	}
	if failed := n.failedChecks(); len(failed) < 100 || failed[0].ID != "job-000" || len(n.published[len(n.published)-1]) > maxIneligibleLen {
		t.Errorf("the hint has %q", failed)
	}

	longest := strings.Repeat("&", 255) // highlander.MaxIDLen
	SetIneligible(n, longest, errors.New(strings.Repeat("&", 5000)))
	if failed := n.failedChecks(); failed[0].ID != longest {
		t.Errorf("the longest id and error do not fit: %q", failed)
	}
}

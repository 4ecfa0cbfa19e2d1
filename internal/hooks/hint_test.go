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
	Node
	published []string
}

func newHintedNode() *hintedNode {
	n := new(hintedNode)
	n.Publish = func(text string) { n.published = append(n.published, text) }
	return n
}

func (n *hintedNode) failedChecks() []FailedCheck {
	return FailedChecksIn(n.published[len(n.published)-1])
}

func TestFailedChecksShareTheHintWithItsOtherPart(t *testing.T) {
	n := newHintedNode()
	n.SetIneligible("b & c", errors.New("no\nmount at postgres://app:s3cret@db/app"))
	n.NewHintPart()(Hint{NotifyFails: true})
	n.SetIneligible("a", errors.New("no disk"))
	if got, want := n.failedChecks(), []FailedCheck{{"a", "no disk"}, {"b & c", "no mount at postgres://app:xxxxx@db/app"}}; !slices.Equal(got, want) {
		t.Errorf("the hint has %q, want %q", got, want)
	}

	n.SetIneligible("a", errors.New("no disk"))
	n.SetIneligible("unknown", nil)
	if len(n.published) != 3 {
		t.Errorf("a call without a change was published: %q", n.published)
	}

	n.SetIneligible("a", nil)
	n.SetIneligible("b & c", nil)
	if got := n.published[len(n.published)-1]; got != "notify_fails=true" {
		t.Errorf("the hint of an eligible node is %q", got)
	}
}

func TestHintHasTheFirstIDsThatFit(t *testing.T) {
	n := newHintedNode()
	for i := 999; i >= 0; i-- {
		n.SetIneligible(fmt.Sprintf("job-%03d", i), errors.New("no disk"))
	}
	if failed := n.failedChecks(); len(failed) < 100 || failed[0].ID != "job-000" || len(n.published[len(n.published)-1]) > maxIneligibleLen {
		t.Errorf("the hint has %q", failed)
	}

	longest := strings.Repeat("&", 255) // highlander.MaxIDLen
	n.SetIneligible(longest, errors.New(strings.Repeat("&", 5000)))
	if failed := n.failedChecks(); failed[0].ID != longest {
		t.Errorf("the longest id and error do not fit: %q", failed)
	}
}

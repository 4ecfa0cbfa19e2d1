package highlandertest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
)

func keepFailure(s *script) {
	at := time.Date(2027, time.March, 1, 3, 12, 0, 0, time.UTC)
	failure := highlander.Failure{Time: at, Node: "a", Error: `"größe" <0>`, ExitCode: 37, Output: strings.Repeat("\"\n", 500), InRow: 3, Since: at}

	first := s.acquire(s.nodes[0], "id")
	first.SetCondition(highlander.Condition{Failure: &failure})
	s.release(first)
	s.seeFailure(failure)

	// The second holder has nothing to report.
	for _, node := range s.nodes[1:3] {
		l := s.acquire(node, "id")
		if got := l.InheritedFailure(); got == nil || *got != failure {
			s.t.Fatalf("a lease of %s inherits the failure %+v, want %+v", node.Node(), got, failure)
		}
		l.SetCondition(highlander.Condition{Reason: highlander.ReasonMoved})
		s.release(l)
	}

	last := s.acquire(s.nodes[0], "id")
	last.SetCondition(highlander.Condition{Failure: new(highlander.Failure)})
	s.seeFailure(highlander.Failure{})
}

// seeFailure waits until the reports of all nodes have a failure for "id", or none if want is zero.
func (s *script) seeFailure(want highlander.Failure) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("the failure %q", want.Error), func(viewer highlander.Cluster) error {
		report, err := viewer.Inspect(s.ctx)
		hasIt := func(id highlander.IDStatus) bool {
			return id.ID == "id" && (id.Failure == nil) == want.Time.IsZero() && (id.Failure == nil || *id.Failure == want)
		}
		if err == nil && !slices.ContainsFunc(report.IDs, hasIt) {
			err = fmt.Errorf("it lists %+v", report.IDs)
		}
		return err
	})
}

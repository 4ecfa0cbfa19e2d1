package highlandertest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
)

// failureInheritor is the optional interface by which a singleton continues a series of failures.
type failureInheritor interface {
	InheritedFailure() *highlander.Failure
}

func keepFailure(s *script) {
	at := time.Date(2027, time.March, 1, 3, 12, 0, 0, time.UTC)
	failure := highlander.Failure{Time: at, Node: "a", Error: `"größe" <0>`, ExitCode: 37, Output: strings.Repeat("\"\n", 500), InRow: 3, Since: at}

	first := s.acquire(s.nodes[0], "id")
	need[failureInheritor](s, first.Lease)
	need[highlander.ConditionSetter](s, first.Lease).SetCondition(highlander.Condition{Failure: &failure})
	s.release(first)
	s.seeFailure(failure)

	// The second holder has nothing to report.
	for _, node := range s.nodes[1:3] {
		l := s.acquire(node, "id")
		if got := need[failureInheritor](s, l.Lease).InheritedFailure(); got == nil || *got != failure {
			s.t.Fatalf("a lease of %s inherits the failure %+v, want %+v", node.Node(), got, failure)
		}
		need[highlander.ConditionSetter](s, l.Lease).SetCondition(highlander.Condition{Reason: highlander.ReasonMoved})
		s.release(l)
	}

	last := s.acquire(s.nodes[0], "id")
	need[highlander.ConditionSetter](s, last.Lease).SetCondition(highlander.Condition{Failure: new(highlander.Failure)})
	s.seeFailure(highlander.Failure{})
}

// seeFailure waits until the reports of all nodes have a failure for "id", or none if want is zero.
func (s *script) seeFailure(want highlander.Failure) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("the failure %q", want.Error), func(viewer highlander.Cluster) error {
		report, err := need[highlander.Inspector](s, viewer).Inspect(s.ctx)
		hasIt := func(id highlander.IDStatus) bool {
			return id.ID == "id" && (id.Failure == nil) == want.Time.IsZero() && (id.Failure == nil || *id.Failure == want)
		}
		if err == nil && !slices.ContainsFunc(report.IDs, hasIt) {
			err = fmt.Errorf("it lists %+v", report.IDs)
		}
		return err
	})
}

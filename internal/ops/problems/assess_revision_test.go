package problems

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"highlander"
)

func TestBadRevisionHasANextTryOnlyWhileAnotherOneWorks(t *testing.T) {
	sum := sha256.Sum256([]byte("api"))
	hint := func(rest string) string { return fmt.Sprintf("of=%x&%s", sum[:8], rest) }
	failed := highlander.Member{Node: "b#1", Hint: hint(fmt.Sprint("revision=v2&failures=1&failed=", night.Unix(), "&retry=", night.Unix()+5))}
	id := highlander.IDStatus{ID: "api", State: highlander.IDRunning, Holder: highlander.Holder{Node: "a#1", Next: "b#1"}}

	for holder, want := range map[string]bool{"revision=v1&passed=true": true, "revision=v2": false} {
		members := []highlander.Member{{Node: "a#1", Hint: hint(holder)}, failed}
		p, _ := Assess(highlander.Report{Members: members, IDs: []highlander.IDStatus{id}}, night).ProblemOf("api")
		if p.Kind != BadRevision || strings.Contains(p.Detail, "next try") != want {
			t.Errorf("with the holder %q, status shows %q", holder, p.Text())
		}
	}
}

func TestBadRevisionPointsToTheLogAfterAFailureElsewhere(t *testing.T) {
	sum := sha256.Sum256([]byte("api"))
	failed := highlander.Member{Node: "b#1", Hint: fmt.Sprintf("of=%x&revision=v2&failures=1&failed=%d", sum[:8], night.Unix())}

	for node, want := range map[string]string{"b#1": ": no such table", "a#1": ": see the log of that node"} {
		id := highlander.IDStatus{ID: "api", Failure: &highlander.Failure{Node: node, Error: "no such table"}}
		p := revisionStatesIn(membersOf([]highlander.Member{failed})).problemOf(id, night)
		if !strings.HasSuffix(p.Detail, want) {
			t.Errorf("after a failure on %s, status shows %q", node, p.Text())
		}
	}
}

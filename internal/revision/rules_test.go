package revision

import (
	"strings"
	"testing"
	"time"

	"highlander"
)

var start = time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)

// member returns a node of the id "api" that has joined some seconds after the start.
func member(node string, joined int, s Standing) highlander.Member {
	m := highlander.Member{Node: node, Since: start.Add(time.Duration(joined) * time.Second)}
	if s.Revision != "" {
		s.idSum = sumOf("api")
		m.Hint = s.hint().Text()
	}
	return m
}

// newCandidate returns the node "me#1" of revision v2, which has seen a report with the given members.
func newCandidate(id highlander.IDStatus, members ...highlander.Member) *candidate {
	c := &candidate{id: "api", own: Standing{Node: "me#1", Revision: "v2", idSum: sumOf("api")}}
	id.ID = "api"
	c.noteReport(highlander.Report{Members: append(members, member("me#1", 10, Standing{})), IDs: []highlander.IDStatus{id}})
	return c
}

func heldBy(node, next string) highlander.IDStatus {
	return highlander.IDStatus{Holder: highlander.Holder{Node: node, Next: next}}
}

func TestWhatANewRevisionDoes(t *testing.T) {
	now := start.Add(time.Minute)
	old := member("old#1", 0, Standing{Revision: "v1", Passed: true})
	foreign := member("foreign#1", 0, Standing{Revision: "v2", Passed: true})
	foreign.Hint = strings.Replace(foreign.Hint, sumOf("api"), sumOf("mailer"), 1)
	silent := member("twin#1", 5, Standing{Revision: "v2"})
	silent.SilentSince = now

	for _, test := range []struct {
		name      string
		id        highlander.IDStatus
		members   []highlander.Member
		hasFailed bool
		want      string
	}{
		{"it asks a proven holder", heldBy("old#1", ""), []highlander.Member{old}, false, "asks"},
		{"it asks a holder without a revision", heldBy("old#1", ""), nil, false, "asks"},
		{"it does not interrupt a try", heldBy("old#1", ""), []highlander.Member{member("old#1", 0, Standing{Revision: "v1"})}, false, "waits"},
		{"it replaces a revision that has failed", heldBy("old#1", ""), []highlander.Member{member("old#1", 0, Standing{Revision: "v1", Failures: 1, FailedAt: start})}, false, "asks"},
		{"it leaves the try to an older node", heldBy("old#1", ""), []highlander.Member{old, member("twin#1", 5, Standing{Revision: "v2"})}, false, "has to pass on twin first"},
		{"it does not wait for a younger node", heldBy("old#1", ""), []highlander.Member{old, member("twin#1", 15, Standing{Revision: "v2"})}, false, "asks"},
		{"it does not wait for a silent node", heldBy("old#1", ""), []highlander.Member{old, silent}, false, "asks"},
		{"it passes with another node", heldBy("old#1", ""), []highlander.Member{old, member("twin#1", 15, Standing{Revision: "v2", Passed: true})}, true, "passed"},
		{"it does not pass with another program", heldBy("old#1", ""), []highlander.Member{old, foreign}, false, "asks"},
		{"a first deploy has standbys", heldBy("twin#1", ""), []highlander.Member{member("twin#1", 5, Standing{Revision: "v2"})}, false, "waits"},
		{"a failure returns the id to a proven node", heldBy("me#1", ""), []highlander.Member{old}, true, "has failed here"},
		{"a failure returns the id to a node without a revision", heldBy("me#1", "old#1"), nil, true, "has failed here"},
		{"after a failure it restarts if it is alone", heldBy("me#1", ""), nil, true, "waits"},
		{"after a failure it takes a free id", heldBy("", ""), []highlander.Member{old}, true, "waits"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCandidate(test.id, test.members...)
			if test.hasFailed {
				c.noteFailure(now)
			}

			got := "waits"
			switch err := c.whyStandAside(now); {
			case err != nil:
				got = err.Error()
			case c.own.Passed:
				got = "passed"
			}
			if c.wantsID(now) {
				got = "asks"
			}
			if !strings.Contains(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestPausesGrowOnlyWithTries(t *testing.T) {
	now := start
	c := newCandidate(heldBy("old#1", ""))
	for _, minutes := range []time.Duration{5, 10, 20, 40, 60, 60} {
		c.noteFailure(now)
		c.noteFailure(now.Add(time.Minute)) // as the last node that is left
		now = now.Add(minutes * time.Minute)
		if c.wantsID(now.Add(-time.Second)) || !c.wantsID(now) {
			t.Fatalf("the next try is at %v, want %v", c.own.RetryAt(), now)
		}
	}
}

func TestTheLongestStandingFitsIntoAHint(t *testing.T) {
	want := Standing{Node: "a#1", Revision: strings.Repeat("&", MaxLen), Failures: 1000, Died: true, FailedAt: time.Unix(start.Unix(), 0), idSum: sumOf("api")}
	if got, found := StandingOf(highlander.Member{Node: want.Node, Hint: want.hint().Text()}); !found || got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

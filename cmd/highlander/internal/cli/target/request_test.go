package target

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
)

func reportOf(holder highlander.Holder, members ...highlander.Member) highlander.Report {
	return highlander.Report{Members: members, IDs: []highlander.IDStatus{{ID: "api", Holder: holder}}}
}

func TestMoveNamesTheNodeThatKeepsTheID(t *testing.T) {
	for keeper, want := range map[highlander.Holder]string{
		{Node: "c#1", Token: 2}: "c#1 <nil>",
		{Node: "b#1", Token: 3}: "runs on b#1 now: c does not wait for it",
		{Node: "a#1", Token: 3}: "runs on a#1 now: c does not wait for it",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), movedWithin)
			defer cancel()
			begin := time.Now()
			m := move{id: "api", to: "c", from: highlander.Holder{Node: "a#1", Token: 1}, isUnchecked: true}
			node, err := m.await(ctx, func(context.Context) (highlander.Report, error) {
				switch elapsed := time.Since(begin); {
				case elapsed < 3*time.Second:
					return reportOf(m.from), nil
				case elapsed < 4*time.Second:
					return reportOf(highlander.Holder{Node: "c#1", Token: 2}), nil
				}
				return reportOf(keeper), nil
			})
			if got := fmt.Sprint(node, " ", err); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestMoveRefusesANodeThatStandsAsideForItsRevision(t *testing.T) {
	sum := sha256.Sum256([]byte("api"))
	member := func(node, standing string) highlander.Member {
		return highlander.Member{Node: node, Hint: fmt.Sprintf("of=%x&%s", sum[:8], standing)}
	}
	report := reportOf(highlander.Holder{Node: "a#1"},
		member("a#1", "revision=v1&passed=true"),
		member("b#1", "revision=v1&passed=true"),
		member("c#1", fmt.Sprint("revision=v2&failures=1&failed=", time.Now().Unix())),
		highlander.Member{Node: "c#2"}, // runs another id
		member("d#1", "revision=v2"),
		highlander.Member{Node: "e#1"},
	)
	for to, want := range map[string]string{"": "<nil>", "b": "<nil>", "c": "v2 has failed", "d": "has to pass on c first", "e": "<nil>"} {
		if got := fmt.Sprint(checkTarget(report, "api", to)); !strings.Contains(got, want) {
			t.Errorf("--to %q: got %q, want %q", to, got, want)
		}
	}
}

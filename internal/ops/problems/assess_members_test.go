package problems

import (
	"slices"
	"testing"
	"time"

	"highlander"
)

func TestWarningsOfMembersShareOneLineForEachKind(t *testing.T) {
	report := highlander.Report{Members: []highlander.Member{
		{Node: "a#1", Warnings: highlander.MemberWarnings{Quorum: "too low", Folder: "cannot write /x"}},
		{Node: "a#2", Warnings: highlander.MemberWarnings{Quorum: "too low"}},
		{Node: "b#1", Warnings: highlander.MemberWarnings{Quorum: "too low", Folder: "cannot write /y"}},
		{Node: "c#1", Warnings: highlander.MemberWarnings{Port: "cannot reach d"}},
	}}
	var got []string
	for _, p := range Assess(report, time.Now()).Problems {
		got = append(got, string(p.Severity)+" "+p.String())
	}
	want := []string{
		"warning c: closed port, cannot reach d",
		"warning a, b: unsafe quorum, too low",
		"warning a, b: bad state folder, on a: cannot write /x; on b: cannot write /y",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the problems are %q, want %q", got, want)
	}
}

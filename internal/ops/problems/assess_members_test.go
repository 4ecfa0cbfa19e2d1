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
		"warning c: closed port, cannot reach d; open the port for TCP and UDP, or set advertise=IP:PORT there",
		"warning a, b: unsafe quorum, too low",
		"warning a, b: bad state folder, on a: cannot write /x; on b: cannot write /y",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the problems are %q, want %q", got, want)
	}
}

func TestClusterThatCannotLoseAnotherHostHasAWarning(t *testing.T) {
	const warning = "cluster: no spare host, work needs 2 hosts for its quorum, and has "
	for hint, want := range map[string][]string{
		"":                            nil, // a server, or no quorum
		"hosts=3&quorum=2":            nil,
		"revision=1&hosts=2&quorum=2": {warning + "2 (a, b); start or add a host"},
		"hosts=1&quorum=2":            {warning + "1 (a, b); start or add a host"},
	} {
		members := []highlander.Member{{Node: "a#1", Hint: hint}, {Node: "a#2"}, {Node: "b#1"}, {Node: "c#1", SilentSince: night}}
		expectLines(t, problemsOfMembers(membersOf(members)), Problem.String, want...)
	}
}

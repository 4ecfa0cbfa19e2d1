package problems

import (
	"fmt"
	"slices"
	"strings"

	"highlander"
)

// problemsOfMembers returns one problem for each kind of warning that any member has.
func problemsOfMembers(members []highlander.Member) []Problem {
	return slices.Concat(
		problemOfWarnings(ClosedPort, members, func(w highlander.MemberWarnings) string { return w.Port }),
		problemOfWarnings(UnsafeQuorum, members, func(w highlander.MemberWarnings) string { return w.Quorum }),
		problemOfWarnings(BadFolder, members, func(w highlander.MemberWarnings) string { return w.Folder }),
	)
}

// problemOfWarnings returns one problem or none. Hosts with the same warning share its text.
func problemOfWarnings(kind Kind, members []highlander.Member, textOf func(highlander.MemberWarnings) string) []Problem {
	var nodes, texts []string
	nodesWith := map[string][]string{}
	for _, m := range members {
		if text := textOf(m.Warnings); text != "" {
			nodes, texts = append(nodes, m.Node), append(texts, text)
			nodesWith[text] = append(nodesWith[text], m.Node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}

	hosts := listHosts(nodes)
	slices.Sort(texts)
	texts = slices.Compact(texts)
	for i, text := range texts {
		if own := listHosts(nodesWith[text]); own != hosts {
			texts[i] = "on " + own + ": " + text
		}
	}
	if more := len(texts) - maxNamed; more > 0 {
		texts = append(texts[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return []Problem{{Kind: kind, Severity: kind.severity(), Subject: hosts, Detail: strings.Join(texts, "; ")}}
}

package problems

import (
	"fmt"
	"slices"
	"strings"

	"highlander"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
)

// member is a member of a report, with its hint parsed once for all rules.
type member struct {
	highlander.Member
	hint hooks.Hint
}

func membersOf(reported []highlander.Member) []member {
	members := make([]member, len(reported))
	for i, m := range reported {
		members[i] = member{m, hooks.ParseHint(m.Hint)}
	}
	return members
}

// problemsOfMembers returns the warnings about the setup of the nodes, their number and their --notify: at most
// one problem of each kind.
func problemsOfMembers(members []member) []Problem {
	return slices.Concat(
		problemOfPorts(members),
		problemOfWarnings(UnsafeQuorum, members, func(w highlander.MemberWarnings) string { return w.Quorum }),
		problemOfHostCount(members),
		problemOfWarnings(BadFolder, members, func(w highlander.MemberWarnings) string { return w.Folder }),
		problemOfNotify(members),
	)
}

// problemOfWarnings combines the members' warnings of one kind into a single problem, or returns nil if there
// are none. textOf selects the warning's text. A text that several hosts have is listed once.
func problemOfWarnings(kind Kind, members []member, textOf func(highlander.MemberWarnings) string) []Problem {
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

// problemOfPorts returns the warning about closed ports. It adds the remedy, which is the same for all hosts.
func problemOfPorts(members []member) []Problem {
	problems := problemOfWarnings(ClosedPort, members, func(w highlander.MemberWarnings) string { return w.Port })
	for i := range problems {
		problems[i].Detail += "; open the port for TCP and UDP, or set advertise=IP:PORT there"
	}
	return problems
}

// problemOfHostCount returns a warning if an embedded cluster has no more hosts than its quorum requires. The
// warning remains after the quorum is lost, because otherwise losing another host would look like a recovery. A
// cluster that has no quorum configured never gets this warning: it works with a single node, whose ids then
// show [NoStandby].
func problemOfHostCount(members []member) []Problem {
	if len(members) == 0 {
		return nil
	}
	count := members[0].hint.Hosts // every member reports the same count
	if count.Quorum == 0 || count.Heard > count.Quorum {
		return nil
	}

	var heard []string
	for _, m := range members {
		if m.SilentSince.IsZero() {
			heard = append(heard, m.Node)
		}
	}
	detail := fmt.Sprintf("work needs %d hosts for its quorum, and has %d (%s); start or add a host", count.Quorum, count.Heard, listHosts(heard))
	return []Problem{{Kind: NoSpareHost, Severity: NoSpareHost.severity(), Subject: "cluster", Detail: detail}}
}

// folderProblem returns an error for an id that saves checkpoints, as every job does, if the saves of its holder
// wait for a state folder. A crontab's own id is left out, because its jobs show the problem.
func folderProblem(id highlander.IDStatus, members []member) Problem {
	hangs := func(m member) bool { return m.hint.FolderHangs && m.Node == id.Holder.Node }
	if len(id.Checkpoint) == 0 || !slices.ContainsFunc(members, hangs) || engine.IsCrontab(id.Checkpoint) {
		return Problem{}
	}
	return Problem{Kind: Stuck, Detail: "on " + Host(id.Holder.Node) + ": its state folder does not answer, so it cannot save; repair the mount, or stop that node"}
}

package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
)

// clusterState is the part of a cluster report that concerns the whole cluster: whether new work is paused, and
// which nodes have stopped responding. These conditions can be the cause of an id's problem.
type clusterState struct {
	pause    highlander.Pause
	silent   []highlander.Member
	anyHeard bool // at least one member is responding
	isLone   bool // the cluster cannot have a second node
}

func clusterStateOf(report highlander.Report, members []member) clusterState {
	isHeard := func(m highlander.Member) bool { return m.SilentSince.IsZero() }
	return clusterState{
		pause:    report.Pause,
		silent:   slices.DeleteFunc(slices.Concat(report.Members, report.Missing), isHeard),
		anyHeard: slices.ContainsFunc(report.Members, isHeard),
		isLone:   len(members) == 1 && members[0].hint.IsLone,
	}
}

// cutOffHosts returns the hosts on the side of a netsplit from which the cluster report comes, if that side
// lacks a quorum and has lost contact with other nodes. Otherwise it returns "".
func cutOffHosts(members []member, missing []highlander.Member) string {
	if len(members) == 0 || len(missing) == 0 {
		return ""
	}
	if count := members[0].hint.Hosts; count.Heard >= count.Quorum {
		return ""
	}
	var nodes []string
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	return listHosts(nodes)
}

// explain corrects p, the problem found in the id's own status, if the real cause is that the cluster has
// paused new work or that the id's holder has stopped responding. It drops the warning of a missing standby if
// the cluster cannot have one.
func (c clusterState) explain(id highlander.IDStatus, p Problem) Problem {
	holder := slices.IndexFunc(c.silent, func(m highlander.Member) bool { return m.Node == id.Holder.Node })
	switch {
	case c.isLone && p.Kind == NoStandby:
		return Problem{}
	case c.isPaused(id, p.Kind):
		p.Detail, p.cause = describePause(c.pause), ""
	case holder >= 0 && id.State != highlander.IDFinished:
		m := c.silent[holder]
		p = Problem{Kind: HolderSilent, Since: m.SilentSince, Detail: "on " + Host(m.Node)}
		if c.pause.Cause != "" {
			p.Detail += ": " + c.pause.Cause
		}
	}
	return p
}

// isPaused reports whether an id has its problem because the cluster has paused new work.
func (c clusterState) isPaused(id highlander.IDStatus, problem Kind) bool {
	if c.pause.CheckpointsOnly && problem == NoHolder {
		// Leases are granted, but checkpoints cannot be loaded. That explains a missing holder only for a job
		// of a named crontab, because such a crontab must load its checkpoint before it acquires its jobs.
		return cronline.OriginOf(id.Checkpoint).Crontab != ""
	}
	return c.pause.Cause != "" && (problem == NoHolder || problem == Overdue)
}

// problems returns the problems of paused work and of silent nodes, which concern no particular id. They are
// only warnings, because any work that they prevent is shown as an error of the affected id.
func (c clusterState) problems() []Problem {
	var problems []Problem
	if c.pause.Cause != "" {
		problems = append(problems, Problem{Kind: WorkPaused, Subject: "cluster", Detail: describePause(c.pause)})
	}

	var unheard, riding []highlander.Member
	for _, m := range c.silent {
		if m.RidesOutUntil.IsZero() {
			unheard = append(unheard, m)
		} else {
			riding = append(riding, m)
		}
	}
	if len(riding) > 0 {
		last := slices.MaxFunc(riding, func(a, b highlander.Member) int { return a.RidesOutUntil.Compare(b.RidesOutUntil) })
		detail := "if it is alive, what ran there goes on until " + Time(last.RidesOutUntil) + " at most"
		problems = append(problems, problemOfNodes(RidingOut, riding, detail))
	}
	// If the server refuses writes, all nodes appear silent. Do not list them as unreachable then, because the
	// warning about paused work already gives the cause.
	if len(unheard) > 0 && (c.anyHeard || c.pause.Cause == "") {
		problems = append(problems, problemOfNodes(Unreachable, unheard, ""))
	}

	for i := range problems {
		problems[i].Severity = problems[i].Kind.severity()
	}
	return problems
}

func describePause(pause highlander.Pause) string {
	if pause.Until.IsZero() {
		return "as " + pause.Cause
	}
	return fmt.Sprintf("until %s at most, as %s", Time(pause.Until), pause.Cause)
}

// problemOfNodes returns a single problem for several silent nodes. Its Since is set only if the nodes stopped
// responding at about the same time.
func problemOfNodes(kind Kind, nodes []highlander.Member, detail string) Problem {
	const together = 10 * time.Second
	var names []string
	for _, m := range nodes {
		names = append(names, m.Node)
	}

	p := Problem{Kind: kind, Subject: listHosts(names), Detail: detail}
	bySilence := func(a, b highlander.Member) int { return a.SilentSince.Compare(b.SilentSince) }
	first, last := slices.MinFunc(nodes, bySilence), slices.MaxFunc(nodes, bySilence)
	if last.SilentSince.Sub(first.SilentSince) < together {
		p.Since = last.SilentSince
	}
	return p
}

// listHosts returns the hosts of some nodes, such as "m1, m2".
func listHosts(nodes []string) string {
	const maxHosts = 10
	var hosts []string
	for _, node := range nodes {
		hosts = append(hosts, Host(node))
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts) // a host may have several nodes
	list := strings.Join(hosts[:min(len(hosts), maxHosts)], ", ")
	if len(hosts) > maxHosts {
		list += fmt.Sprintf(" and %d more hosts", len(hosts)-maxHosts)
	}
	return list
}

package gossip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/nodename"
)

// This file tells "highlander status" which nodes are silent, and what the others wait for.

// pause returns why the coordinator, which is this node, begins no new lease or serves no checkpoint.
func (a *agent) pause() highlander.Pause {
	host, cfg, s := nodename.Host(a.c.name), a.c.cfg, a.state()
	switch wait := a.node.Wait(); {
	case !s.running && a.c.incompatible.recent() != nil:
		return highlander.Pause{Cause: host + " waits until an incompatible node is gone"}
	case !s.running && s.seen < cfg.Expect:
		return highlander.Pause{Cause: fmt.Sprintf("%s waits for other %s: it has found %d of the %d that it expects", host, cfg.counted(), coordinator.CountHosts(s.members), cfg.Expect)}
	case !s.running:
		return highlander.Pause{Cause: host + " is starting, and still looks for a running cluster"}
	case wait.Cause == coordinator.BelowQuorum:
		return highlander.Pause{Cause: fmt.Sprintf("%s waits for its quorum: it reaches %d of the %d %s that it needs", host, wait.Reached, cfg.Quorum, cfg.counted())}
	case wait.Cause == coordinator.SmallerSide:
		return highlander.Pause{Cause: host + " is on the smaller side, and waits for the nodes that it cannot reach", Until: wait.Until}
	case wait.Cause == coordinator.HolderStopping:
		return highlander.Pause{Cause: "an absent or unreachable node may not have stopped its children yet", Until: wait.Until}
	}
	if folders, until := a.node.MissingFolders(); len(folders) > 0 {
		return highlander.Pause{Cause: "jobs and checkpoints wait for the nodes with the state folders " + strings.Join(folders, ", "), Until: until, CheckpointsOnly: true}
	}
	return highlander.Pause{}
}

// markSilent returns the members of a report, of which some may be slow, and its missing nodes.
func markSilent(present []coordinator.Peer, silent []coordinator.SilentPeer) (members, missing []highlander.Member) {
	peers, since := slices.Clone(present), map[string]time.Time{}
	for _, s := range silent {
		if since[s.Name] = s.Since; addrOf(s.Name, peers) == "" {
			peers = append(peers, s.Peer)
		}
	}

	for _, m := range membersOf(peers) {
		m.SilentSince = since[m.Node]
		if slices.ContainsFunc(present, func(p coordinator.Peer) bool { return p.Name == m.Node }) {
			members = append(members, m)
		} else {
			missing = append(missing, m)
		}
	}
	return members, missing
}

// explainTimeout returns why this node has got no answer from a coordinator that knows all leases. last is
// the coordinator's last answer, if any. The error names the nodes in last.Awaited if there are any, because
// a follower usually knows only that it is waiting for the coordinator.
func (c *Cluster) explainTimeout(last answer) error {
	awaited := make(chan []string, 1)
	if len(last.Awaited) > 0 {
		awaited <- last.Awaited
	} else if !c.agent.do(func() { awaited <- c.agent.node.Awaited() }) {
		return highlander.ErrClosed
	}

	var hosts []string
	for _, name := range <-awaited {
		hosts = append(hosts, nodename.Host(name))
	}
	if len(hosts) == 0 {
		return errors.New("the node that was asked finds no coordinator")
	}
	const maxHosts = 5 // the error has to fit into a greeting
	if len(hosts) > maxHosts {
		hosts = append(hosts[:maxHosts], "others")
	}
	return fmt.Errorf("%s cannot tell who holds the ids, as it waits for %s", nodename.Host(c.name), strings.Join(hosts, ", "))
}

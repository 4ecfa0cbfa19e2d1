package gossip

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/hooks"
)

// This file has the highlander.MemberWarnings. Each node sends the warnings that only it knows of with
// its heartbeats, and the warnings about quorums follow from the list of members.

// nodeWarnings is the part of a heartbeat that has the warnings of its sender.
type nodeWarnings struct {
	Node     string
	Warnings highlander.MemberWarnings
}

func (c *Cluster) ownWarnings() highlander.MemberWarnings {
	return highlander.MemberWarnings{Folder: c.folderWarning.get(), Port: c.closedPorts.warning()}
}

// warnings returns the warnings of the coordinator, which is this node, and of its followers, by name.
func (a *agent) warnings() map[string]highlander.MemberWarnings {
	all := map[string]highlander.MemberWarnings{a.c.name: a.c.ownWarnings()}
	for _, l := range a.links {
		if w := l.warnings.Load(); w != nil {
			all[w.Node] = w.Warnings
		}
	}
	return all
}

// quorumWarnings returns, by name, why members could run a second child in a netsplit. A cluster in
// which no node has a quorum has chosen that, and gets no warning.
func quorumWarnings(members []coordinator.Peer) map[string]string {
	highest := highestQuorum(members)
	if highest == 0 {
		return nil
	}

	hosts, ips := countHosts(members), map[string]bool{}
	for _, p := range members {
		ips[p.IP()] = true
	}
	counted := "hosts"
	if len(ips) < hosts {
		counted = "nodes; with ports=8, the nodes of a host would count as one"
	}
	warnings := map[string]string{}
	for _, p := range members {
		switch {
		case p.Quorum == 0:
			warnings[p.Name] = fmt.Sprintf("no quorum is set, while other nodes have quorum=%d", highest)
		case p.Quorum < highest:
			warnings[p.Name] = fmt.Sprintf("quorum=%d is set, while other nodes have quorum=%d", p.Quorum, highest)
		case 2*p.Quorum <= hosts:
			warnings[p.Name] = fmt.Sprintf("quorum=%d is not more than half of the %d %s", p.Quorum, hosts, counted)
		}
	}
	return warnings
}

// countHeardHosts counts the hosts of the members that are not silent.
func countHeardHosts(members []coordinator.Peer, silent []coordinator.SilentPeer) hooks.HostCount {
	heard := slices.DeleteFunc(slices.Clone(members), func(p coordinator.Peer) bool {
		return slices.ContainsFunc(silent, func(s coordinator.SilentPeer) bool { return s.Name == p.Name })
	})
	return hooks.HostCount{Heard: countHosts(heard), Quorum: highestQuorum(heard)}
}

func countHosts(members []coordinator.Peer) int {
	byAddr := map[string]coordinator.Peer{}
	for _, p := range members {
		byAddr[p.Addr] = p // a restarted node may be listed beside its predecessor
	}
	return coordinator.CountHosts(slices.Collect(maps.Values(byAddr)))
}

func highestQuorum(members []coordinator.Peer) (highest int) {
	for _, p := range members {
		highest = max(highest, p.Quorum)
	}
	return highest
}

// sharedText is a text that one goroutine sets and others read.
type sharedText struct {
	mu   sync.Mutex
	text string
}

func (s *sharedText) set(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.text = text
}

func (s *sharedText) get() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text
}

package gossip

import (
	"strings"
	"testing"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/hooks"
)

func TestQuorumWarnings(t *testing.T) {
	for name, test := range map[string]struct {
		addrs       string
		ports       bool
		own, others int // quorums
		want        string
	}{
		"no quorum at all":  {addrs: "a:1 b:1 c:1"},
		"a restarted node":  {addrs: "a:1 b:1 c:1 c:1", own: 2, others: 2},
		"shared ports":      {addrs: "a:1 a:2 b:1 b:2 c:1", ports: true, own: 2, others: 2},
		"the higher quorum": {addrs: "a:1 b:1 c:1", own: 3, others: 2},
		"the lower quorum":  {addrs: "a:1 b:1 c:1", own: 2, others: 3, want: "quorum=2 is set, while other nodes have quorum=3"},
		"a missing quorum":  {addrs: "a:1 b:1 c:1", others: 2, want: "no quorum is set, while other nodes have quorum=2"},
		"a fourth host":     {addrs: "a:1 a:2 b:1 c:1 d:1", ports: true, own: 2, others: 2, want: "quorum=2 is not more than half of the 4 hosts"},
		"a second port by hand": {addrs: "a:1 a:2 b:1 c:1", own: 2, others: 2,
			want: "quorum=2 is not more than half of the 4 nodes; with ports=8, the nodes of a host would count as one"},
	} {
		var members []coordinator.Peer
		for i, addr := range strings.Fields(test.addrs) {
			p := coordinator.Peer{Name: strings.Repeat("n", i+1), Addr: addr, Quorum: test.others}
			if test.ports {
				p.HostID = p.IP()
			}
			members = append(members, p)
		}
		members[0].Quorum = test.own
		if got := quorumWarnings(members)["n"]; got != test.want {
			t.Errorf("%s: the warning is %q, want %q", name, got, test.want)
		}
	}
}

func TestHeardHostsAreCountedOnce(t *testing.T) {
	for name, test := range map[string]struct {
		addrs string // the first node is silent
		ports bool
		want  int
	}{
		"a silent host":           {addrs: "a:1 b:1 c:1", want: 2},
		"a restarted node":        {addrs: "a:1 b:1 c:1 c:1", want: 2},
		"several nodes on a host": {addrs: "a:1 b:1 b:2 c:1 c:2", ports: true, want: 2},
		"a silent sibling":        {addrs: "a:1 a:2 b:1 c:1", ports: true, want: 3},
	} {
		var members []coordinator.Peer
		for i, addr := range strings.Fields(test.addrs) {
			p := coordinator.Peer{Name: strings.Repeat("n", i+1), Addr: addr, Quorum: 2}
			if test.ports {
				p.HostID = p.IP()
			}
			members = append(members, p)
		}
		got := countHeardHosts(members, []coordinator.SilentPeer{{Peer: members[0]}})
		if want := (hooks.HostCount{Heard: test.want, Quorum: 2}); got != want {
			t.Errorf("%s: the count is %+v, want %+v", name, got, want)
		}
	}
}

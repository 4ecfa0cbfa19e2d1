package gossip

import (
	"slices"
	"testing"

	"highlander/gossip/internal/coordinator"
)

func TestRelaysAreOnDifferentHosts(t *testing.T) {
	var members []coordinator.Peer
	for _, addr := range []string{"a:1", "a:2", "b:1", "b:2", "c:1", "c:2", "d:1", "e:1"} {
		members = append(members, coordinator.Peer{Name: addr, Addr: addr, HostID: addr[:1]})
	}
	got := state{self: members[0], members: members}.relaysTo(members[2], false)
	if want := []coordinator.Peer{members[4], members[6], members[3]}; !slices.Equal(got, want) {
		t.Errorf("the relays are %v, want %v", got, want)
	}
}

func TestNodesOnAllAddressesAreOneHostWhateverTheyAdvertise(t *testing.T) {
	announced := func(name, bind, addr string) coordinator.Peer {
		meta := encodeMeta(coordinator.Peer{Addr: addr, HostID: Config{Bind: bind, Ports: 8}.hostID()}, true)
		p, _, err := parseMeta(name, meta)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	first := announced("a#0000000000000001", "0.0.0.0:7946", "192.0.2.1:7946")
	if second := announced("a#0000000000000002", "0.0.0.0:7946", "[2001:db8::1]:7947"); !first.SameHost(second) {
		t.Errorf("%+v and %+v count as two hosts", first, second)
	}
	if other := announced("b#0000000000000001", "192.0.2.2:7946", "192.0.2.2:7946"); first.SameHost(other) {
		t.Errorf("%+v and %+v count as one host", first, other)
	}
}

func TestAnswerOfAMemberIsPreferred(t *testing.T) {
	answers := []answer{{from: "apart", Isolated: true}, {from: "member"}}
	for want, errs := range map[string][]error{"member": {nil, nil}, "apart": {nil, errSilent}} {
		if got, err := bestAnswer(t.Context(), answers, errs); err != nil || got.from != want {
			t.Errorf("with the errors %v, the answer is from %q, %v; want %s", errs, got.from, err, want)
		}
	}
}

func TestIsolatedNodeDoesNotAnswerForAllAddressesOfAName(t *testing.T) {
	ask := func(addr string) (answer, error) {
		if addr == "silent" {
			return answer{}, errSilent
		}
		return answer{from: addr, Isolated: addr == "apart"}, nil
	}
	for want, addrs := range map[string][]string{"member": {"apart", "silent", "member", "other"}, "apart": {"apart", "silent"}} {
		if got, err := askInTurn(addrs, ask); err != nil || got.from != want {
			t.Errorf("of %v, the answer is from %q, %v; want %s", addrs, got.from, err, want)
		}
	}
}

package gossip

import (
	"testing"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

// newHolder returns a lease that the coordinator itself holds. The agent is not running: the test calls
// agent.turn.
func newHolder(t *testing.T, cfg Config) *clusterLease {
	t.Helper()
	c := &Cluster{name: "a", log: suite.Logger(), cfg: cfg}
	c.search = newSearch(c)
	t.Cleanup(c.running.Wait)
	a := newAgent(c, coordinator.Peer{Name: c.name, Born: 1, Patience: cfg.Patience})
	c.agent = a
	l := &clusterLease{agent: a, id: "id", number: a.node.Acquire("id", highlander.AcquireOptions{}), granted: make(chan struct{}), Ending: hooks.NewEnding()}
	a.leases[l.number] = l
	a.turn()
	if l.Token() == 0 {
		t.Fatal("the id was not granted")
	}
	return l
}

func TestConfirmationNeedsAFreshAnswerWithTheLeasesToken(t *testing.T) {
	const secondStall = 20 * time.Millisecond
	for name, test := range map[string]struct {
		patience   time.Duration
		isReplaced bool
		want       bool
	}{
		"the others have waited":         {patience: time.Hour, want: true},
		"the others may have taken over": {patience: secondStall},
		"the id has another token":       {patience: time.Hour, isReplaced: true},
	} {
		l := newHolder(t, Config{peerTimeout: secondStall, Patience: test.patience})
		if test.isReplaced {
			l.token.Store(1)
		}
		listed := make(chan bool)
		go func() { listed <- l.isListed(t.Context()) }()
		<-l.agent.wake
		time.Sleep(secondStall) // the duration of the fault
		l.agent.turn()
		if got := <-listed; got != test.want {
			t.Errorf("%s: confirmed is %v", name, got)
		}
	}
}

// Otherwise the coordinator would confirm its own lease from a list that is older than the freeze.
func TestCoordinatorThatWasFrozenWithinATurnAsksForAllClaims(t *testing.T) {
	a := newHolder(t, Config{peerTimeout: time.Hour, Patience: time.Hour}).agent
	follower := coordinator.Peer{Name: "b", Born: 2}
	a.checks["b"] = new(check) // so that the agent does not start a real check
	a.node.Listed(follower)
	a.node.Receive(a.node.Accept(), coordinator.Message{Hello: &coordinator.Hello{From: follower}})
	a.turn()
	if !a.answer(question{ID: "id"}).Known {
		t.Fatal("the coordinator does not know the holders before the freeze")
	}

	a.turnBegan -= time.Hour
	a.turn()
	if a.answer(question{ID: "id"}).Known {
		t.Error("the coordinator trusts its list after the freeze")
	}
}

package gossip

import (
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/hooks"
	"highlander/internal/sys/boottime"
	"highlander/internal/test/suite"
)

// Acquire must return the lease though it is lost already. Otherwise it would return
// ErrClosed, and the singleton would end.
func TestLeaseIsGrantedBeforeItIsLost(t *testing.T) {
	a := newAgent(&Cluster{log: slog.Default()}, coordinator.Peer{Name: "a"})
	l := &clusterLease{agent: a, granted: make(chan struct{}), Ending: hooks.NewEnding()}
	a.leases[1] = l
	claim := []coordinator.Claim{{Number: 1, ID: "id", Token: 7}}
	a.carryOut(coordinator.Ready{Granted: claim, Lost: claim})
	if l.Token() != 7 || !errors.Is(l.Err(), highlander.ErrConflict) {
		t.Errorf("the lease has token %d and ended with %v, want 7 and a conflict", l.Token(), l.Err())
	}
}

// A starved process may be descheduled in the middle of a turn. Then there is no pause before the
// next turn, and the probe may have run in time.
func TestLongTurnGivesUpNoNode(t *testing.T) {
	const peerTimeout = 2 * starvedAfter
	c := &Cluster{log: suite.Logger(), cfg: Config{peerTimeout: peerTimeout, Patience: time.Hour}}
	c.search = newSearch(c)
	defer c.running.Wait()
	a := newAgent(c, coordinator.Peer{Name: "a", Born: 1, Patience: time.Hour})
	a.checks["b"] = new(check) // it has not connected yet

	a.post(func() {
		a.node.Listed(coordinator.Peer{Name: "b", Born: 2})
		time.Sleep(peerTimeout + coordinator.TickEvery) // the duration of the fault
	})
	a.turn()
	a.turn()

	if members := a.node.Members(); len(members) != 2 {
		t.Errorf("the members are %v, want a and b", members)
	}
}

// hookedLog calls a function for each line.
type hookedLog func()

func (f hookedLog) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

func TestInputIsNotDatedBeforeItsArrival(t *testing.T) {
	var a *agent
	var arrivedAt, datedAt time.Duration
	c := &Cluster{log: slog.New(slog.NewTextHandler(hookedLog(sync.OnceFunc(func() {
		arrivedAt = boottime.Now()
		a.post(func() { datedAt = a.turnBegan })
	})), nil))}
	defer c.running.Wait()
	a = newAgent(c, coordinator.Peer{Name: "a"})

	a.starvation.noteError(syscall.EMFILE) // the next turn logs a warning
	a.turn()
	a.turn()

	if arrivedAt == 0 || datedAt < arrivedAt {
		t.Errorf("an input that arrived at %v is dated %v", arrivedAt, datedAt)
	}
}

func TestNewsOfAnEndDoesNotOvertakeTheLink(t *testing.T) {
	oldest := coordinator.Peer{Name: "a", Born: 1}
	for name, tell := range map[string]func(*agent){
		"from a check":      func(a *agent) { a.noteFailure(oldest.Name, errEnded) },
		"from a third node": func(a *agent) { newLink(a, a.node.Accept()).noteLeft(oldest.Name, "c") },
	} {
		a := newAgent(&Cluster{log: suite.Logger()}, coordinator.Peer{Name: "b", Born: 2})
		a.node.Listed(oldest)
		upstream := a.node.Ready().Dial[0].Stream
		a.node.Receive(upstream, coordinator.Message{})
		if tell(a); a.node.HasEnded(oldest.Name) {
			t.Errorf("%s: the coordinator is dropped while its link is open", name)
		}

		a.node.Closed(upstream)
		if tell(a); !a.node.HasEnded(oldest.Name) {
			t.Errorf("%s: the coordinator is kept after its link has ended", name)
		}
	}
}

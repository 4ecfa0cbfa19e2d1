package gossip

import (
	"errors"
	"log/slog"
	"testing"

	"highlander"
	"highlander/gossip/internal/coordinator"
	leases "highlander/internal/lease"
)

// Acquire must return the lease though it is lost already. Otherwise it would return
// ErrClosed, and the singleton would end.
func TestLeaseIsGrantedBeforeItIsLost(t *testing.T) {
	l := &lease{granted: make(chan struct{}), Ending: leases.NewEnding()}
	a := &agent{c: &Cluster{log: slog.Default()}, leases: map[uint64]*lease{1: l}}
	claim := []coordinator.Claim{{Number: 1, ID: "id", Token: 7}}
	a.carryOut(coordinator.Ready{Granted: claim, Lost: claim})
	if l.Token() != 7 || !errors.Is(l.Err(), highlander.ErrConflict) {
		t.Errorf("the lease has token %d and ended with %v, want 7 and a conflict", l.Token(), l.Err())
	}
}

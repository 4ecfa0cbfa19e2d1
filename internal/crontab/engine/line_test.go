package engine

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// lapsed is a setLease that has ended.
type lapsed struct{ noLease }

func (lapsed) isHeld() bool { return false }

// openLine returns a group with one open line, which no scheduler serves.
func openLine(t *testing.T, lease setLease) (*group, *line) {
	g := newGroup(t.Context(), New(nil, Config{Logger: quiet}), lease, nil)
	l := newLine(g, nil, func(error) {})
	l.open(same, nil)
	g.lines[same.ID] = l
	return g, l
}

func TestLineTakesNoTickAfterTheLeaseOfItsName(t *testing.T) {
	if _, l := openLine(t, lapsed{}); l.Enter() {
		t.Error("the job may take ticks")
	}
}

func TestClosingWaitsForTheTickThatIsBeingTaken(t *testing.T) {
	for name, closeLine := range map[string]func(*group){
		"reload":    func(g *group) { g.closeAllBut(nil) },
		"hand-over": func(g *group) { g.end(nil) },
	} {
		synctest.Test(t, func(t *testing.T) {
			g, l := openLine(t, noLease{})
			if !l.Enter() {
				t.Fatalf("%s: an open line takes no ticks", name)
			}

			var closed atomic.Bool
			go func() {
				closeLine(g)
				closed.Store(true)
			}()
			synctest.Wait()
			if closed.Load() {
				t.Errorf("%s: it has not waited for the job", name)
			}

			l.Leave(false)
			synctest.Wait()
			if !closed.Load() || l.Enter() {
				t.Errorf("%s: the line has not closed", name)
			}
		})
	}
}

// With a quorum, all leases of a node lapse at once, and a job may wait for a save for longer than
// the set has to stop.
func TestSetThatHasLostItsLeaseDoesNotWaitForTheTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, l := openLine(t, noLease{})
		if !l.Enter() {
			t.Fatal("an open line takes no ticks")
		}
		defer l.Leave(false)

		g.lease = lapsed{}
		var ended atomic.Bool
		go func() {
			g.end(nil)
			ended.Store(true)
		}()
		synctest.Wait()
		if !ended.Load() {
			t.Error("the set waits for the job")
		}
	})
}

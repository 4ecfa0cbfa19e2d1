package coordinator

import (
	"slices"
	"testing"
	"time"
)

// overlaps is a run of sharedPorts with deploys that start the new process before the old one ends. The new process
// takes the port that migrations have in other runs. Any process may be killed meanwhile.
type overlaps struct {
	*sharedPorts
	takeovers int
}

func newOverlaps(seed uint64) *overlaps {
	s := &overlaps{sharedPorts: newSharedPorts(seed)}
	s.onReady = s.handleReady
	s.onRestart = s.inherit
	s.migrates = s.deploy
	return s
}

// deploy replaces the process of a unit on the machine of h, or on all machines at once.
func (s *overlaps) deploy(h *host) {
	machines, i := s.machines, s.faults.IntN(unitsPerMachine-1)
	if s.faults.IntN(2) == 0 {
		machines = machines[s.machineOf(h):][:1]
	}
	overlap := s.fault(3 * sec)
	for _, m := range machines {
		s.replace(m.units[i], overlap)
	}
}

func (s *overlaps) replace(u *unit, overlap time.Duration) {
	isOverlapping := func(u *unit) bool { return u.successor != nil && u.successor.alive }
	if !u.isRunning() || slices.ContainsFunc(u.machine.units, isOverlapping) {
		return
	}
	s.onStart = func(p *process) { u.successor, s.unitOf[p] = p, u }
	s.boot(u.machine.freePort())

	old := u.process
	s.after(overlap, func() {
		s.end(old, s.faults.IntN(4) > 0)
		s.restart(u, s.fault(100*ms))
	})
}

// inherit gives the folder of a unit whose process has ended to u.successor. It returns false if no successor
// is alive.
func (s *overlaps) inherit(u *unit) bool {
	p := u.successor
	if p == nil || !p.alive {
		return false
	}
	u.process, u.successor = p, nil
	p.run(func() {
		s.logf("%s takes over its folder", p.name)
		s.takeovers++
		u.disk.passTo(p)
	})
	return true
}

// handleReady holds back the result of a save until the locked folder contains the save, as the driver does.
func (s *overlaps) handleReady(p *process, r Ready) {
	r.Results = slices.DeleteFunc(r.Results, func(result Result) bool {
		if result.Unwritten != nil {
			s.awaitSave(p, result, s.now+SlowWrite)
		}
		return result.Unwritten != nil
	})
	s.sharedPorts.handleReady(p, r)
}

func (s *overlaps) awaitSave(p *process, result Result, until time.Duration) {
	v := *result.Unwritten
	if s.unitOf[p].disk.records[v.RecordID].Includes(v) || s.now >= until {
		s.sharedPorts.handleReady(p, Ready{Results: []Result{result}})
	} else {
		s.after(20*ms, func() { p.run(func() { s.awaitSave(p, result, until) }) })
	}
}

func TestSimulationWithOverlappingDeploys(t *testing.T) {
	t.Parallel()
	var takeovers, afterAll int
	for _, seed := range seedRange(max(*seeds/100, 6)) {
		s := newOverlaps(seed)
		s.play(t, s.run.run, s.outlastForgottenIDs, s.checkEnd)
		takeovers, afterAll = takeovers+s.takeovers, afterAll+s.afterAll
	}
	t.Logf("%d folders were taken over, and %d loads have followed a power failure of all machines", takeovers, afterAll)
	if (takeovers == 0 || afterAll == 0) && *oneSeed == 0 {
		t.Error("no folder was taken over, or no load has followed a power failure")
	}
}

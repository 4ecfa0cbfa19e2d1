package coordinator

import (
	"slices"
	"testing"
)

// newDeathInASplit returns a run without a quorum in which the holder of the highest token often dies during a
// netsplit. The rest of its side freezes until the netsplit has healed, so no groups meet.
func newDeathInASplit(seed uint64) *run {
	r := newRun(profile{split: 2 * sec}, seed)
	strike := func(p *process) {
		if !r.divided || r.now >= calmAt {
			return
		}
		for _, q := range slices.Clone(r.processes()) {
			if q != p && r.reach(p.host, q.host) {
				r.freezeFor(q.host, r.fault(20*sec))
			}
		}
		r.kill(p.host, true)
	}
	r.onReady = func(p *process, ready Ready) {
		if len(ready.Granted) > 0 {
			r.after(r.fault(5*sec), func() { p.run(func() { strike(p) }) })
		}
	}
	return r
}

func TestSimulationWithADeathInASplit(t *testing.T) {
	t.Parallel()
	for _, seed := range seedRange(*seeds / 12) {
		r := newDeathInASplit(seed)
		r.play(t, r.run)
	}
}

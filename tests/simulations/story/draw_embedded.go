package story

import (
	"math/rand/v2"
	"slices"
	"time"
)

// DrawEmbedded returns the story of a seed on an embedded cluster. These stories have their own
// seeds, because they cost far more than those of [Draw].
func DrawEmbedded(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 1))}
	s := d.story(Cluster{Kind: Embedded, Latency: oneOf(d, 0, 1*ms, 5*ms), NoPorts: d.chance(50)})
	if !s.Cluster.NoPorts && d.chance(15) {
		d.useRevisions(&s)
	}
	s.Program.Messages = d.chance(70)
	s.Program.CallsFail = s.Program.Messages && seed%2 == 0
	p := &plot{dice: d, Story: s}
	fault := Event{After: d.between(6*second, 20*second), Aim: p.aim(), Action: d.machineFault()}
	s.Events = slices.Insert(s.Events, d.IntN(len(s.Events)+1), fault)

	s.Quiet = s.timeToSettle() // idle time is expensive here, so the story lasts only until it has settled
	for i, w := range s.Program.Workers {
		if s.Cluster.NoPorts && w.endsItsProcess() { // it would take the quorum from the others
			s.Program.Workers[i].Backoff = 30 * second
		}
	}
	d.finish(&s)
	s.Cluster.DefaultFolders = s.Cluster.NoPorts && len(s.Program.Jobs) > 0 && d.chance(50) // other programs keep no history
	return s
}

// machineFault returns a netsplit, or a power failure of some machines.
func (d dice) machineFault() Action {
	length := func() time.Duration {
		return oneOf(d, d.between(100*ms, lapseTime), d.between(lapseTime, 12*second), d.between(12*second, 60*second))
	}
	machines := d.Perm(machineCount)
	if d.chance(45) {
		return Netsplit{hosts[machines[0]], length()}
	}

	failure := PowerFailure{map[Host]time.Duration{}}
	for _, machine := range machines[:oneOf(d, 1, 1, 2, 3, 3)] {
		failure.For[hosts[machine]] = length()
	}
	return failure
}

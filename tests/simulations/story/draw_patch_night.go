package story

import (
	"math/rand/v2"

	"highlander/internal/connect/servererr"
)

// DrawPatchNight returns a story in which the server is away several times, while all hosts are sound. Another
// program with other TTLs may share the server. Afterwards the holder may be restarted, or a broken release deployed.
func DrawPatchNight(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 6))}
	s := Story{
		Cluster:  Cluster{Kind: oneOf(d, Notifying, Notifying, Polling), TTL: oneOf(d, 12*second, 12*second, 20*second), Latency: oneOf(d, 0, 1*ms, 5*ms)},
		Program:  d.soundProgram(oneOf(d, Placement{}, Placement{Priority: map[Host]int{"a": 10}})),
		Replicas: []Replica{{"a", oldVersion}, {"b", oldVersion}, {"c", oldVersion}}[:2+d.IntN(2)],
	}
	s.Program.Messages = true

	warmUp := 20 * second
	for range oneOf(d, 0, 1, 2, 2, 3) {
		ttl := oneOf(d, 6*second, 20*second, 45*second, 90*second, 90*second)
		s.Cluster.Neighbours, warmUp = append(s.Cluster.Neighbours, ttl), max(warmUp, ttl)
	}
	if len(s.Cluster.Neighbours) > 1 && d.chance(30) {
		s.Cluster.CrowdSize = 3
	}

	for range oneOf(d, 2, 2, 3, 3, 4) {
		length := s.Cluster.TTL + oneOf(d, d.between(-5*second, -second), d.between(-5*second, -second), d.between(-second, 13*second))
		outage := oneOf[Action](d, Hang{length}, Block{length, servererr.Slow}, Block{length, servererr.Locked}, Refuse{length})
		s.Events = append(s.Events, Event{After: d.between(6*second, 40*second), Action: outage})
	}
	s.Events[0].After += warmUp

	after := d.between(10*second, minute)
	switch d.IntN(4) {
	case 0:
		s.Events = append(s.Events, Event{After: after, Action: Restart{}})
	case 1, 2:
		s.Program.breakVersion(newVersion)
		s.Events = append(s.Events, Event{After: after, Action: Deploy{Version: newVersion, Replicas: len(s.Replicas), MinReady: second}})
	}
	s.tangle()
	return s
}

// breakVersion makes every worker and job of version v fail right after its start.
func (p *Program) breakVersion(v Version) {
	fault := Fault{Symptom: Fails, After: 40 * ms, Version: v}
	for i := range p.Workers {
		p.Workers[i].Fault, p.Workers[i].Backoff = fault, 10*second
	}
	for i := range p.Jobs {
		p.Jobs[i].Fault = fault
	}
}

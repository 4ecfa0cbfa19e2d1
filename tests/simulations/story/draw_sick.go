package story

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// DrawSick returns a story on a server in which one of three hosts stays sick until the end. It may be the holder,
// the heir or a standby. The children are sound, and so are the other hosts, which may later be restarted.
func DrawSick(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 4))}
	c := Cluster{Kind: oneOf(d, Notifying, Notifying, Polling), TTL: oneOf(d, 12*second, 12*second, 20*second), Latency: oneOf(d, 0, 1*ms, 5*ms)}

	// The shorter cuts end the leases of a crontab's jobs, but not the lease of the crontab's name.
	down := oneOf(d, d.between(c.TTL-4*second, c.TTL-2*second), d.between(c.TTL-2*second, 3*c.TTL))
	s, sickness := d.sickStory(c, down, oneOf(d, Flaps, Flaps, Lossy, NoAnswers, NoRequests))

	after := max(minute, 5*(sickness.Down+sickness.Up))
	for i, r := range s.Replicas {
		if r.Host != sickness.Host && d.chance(40) {
			s.Events = append(s.Events, Event{After: after + d.between(0, 30*second), Action: Restart{i}})
			after = 30 * second
		}
	}
	if d.chance(10) { // outlast the period in which a sick host goes last
		s.Quiet += failedLastTime
	}
	return s
}

// DrawSickEmbedded is [DrawSick] for an embedded cluster, with or without a quorum. The sick host may also be the
// coordinator.
func DrawSickEmbedded(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 5))}
	c := Cluster{Kind: Embedded, Latency: oneOf(d, 0, 1*ms, 5*ms), NoPorts: d.chance(70), NoQuorum: d.chance(40)}
	s, _ := d.sickStory(c, oneOf(d, d.between(6*second, 10*second), d.between(10*second, 30*second)), oneOf(d, Flaps, Flaps, Lossy))
	return s
}

func (d dice) sickStory(c Cluster, down time.Duration, link LinkFault) (Story, Sicken) {
	sickness := Sicken{
		Host:   oneOf(d, hosts[0], hosts[0], hosts[1], hosts[2]),
		Link:   link,
		Down:   down,
		Up:     oneOf(d, d.between(3*second, 8*second), d.between(8*second, 20*second), d.between(20*second, 50*second)),
		Uneven: d.chance(40),
	}
	return Story{
		Cluster:  c,
		Program:  d.soundProgram(d.placementFor(sickness.Host)),
		Replicas: []Replica{{"a", oldVersion}, {"b", oldVersion}, {"c", oldVersion}},
		Events:   []Event{{After: d.between(20*second, 40*second), Action: sickness}},
		Quiet:    minute + 4*(sickness.Down+sickness.Up),
	}, sickness
}

// placementFor returns a placement that often prefers the sick host.
func (d dice) placementFor(sick Host) Placement {
	preferred := Placement{Priority: map[Host]int{sick: 10}}
	preempting := Placement{Priority: preferred.Priority, Preempt: map[Host]time.Duration{sick: oneOf(d, 2*second, 10*second)}}
	return oneOf(d, Placement{}, preferred, preempting, Placement{Spread: true}, d.placement())
}

// soundProgram returns a crontab, or workers and jobs, without faults. Each job ends before its next tick.
func (d dice) soundProgram(placement Placement) Program {
	job := func(id string) Job {
		every := oneOf(d, 15*second, 30*second)
		return Job{ID: id, Every: every, Takes: oneOf(d, 50*ms, every/3, every*2/3)}
	}

	var p Program
	if !placement.Spread && d.chance(40) {
		p.Crontab = &Crontab{Placement: placement}
		for i := range 1 + d.IntN(2) {
			p.Crontab.Lines = append(p.Crontab.Lines, Line{Job: job(fmt.Sprint("line", i))})
		}
		return p
	}
	for i := range oneOf(d, 1, 1, 3, 6) {
		if d.chance(60) {
			p.Workers = append(p.Workers, Worker{ID: fmt.Sprint("worker", i), Placement: placement, Checkpoint: d.chance(25)})
		} else {
			p.Jobs = append(p.Jobs, job(fmt.Sprint("job", i)))
			p.Jobs[len(p.Jobs)-1].Placement = placement
		}
	}
	return p
}

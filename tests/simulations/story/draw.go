package story

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"highlander"
)

const (
	ms     = time.Millisecond
	second = time.Second
	minute = time.Minute
)

// The versions of a drawn program. A fault may be in either.
const (
	oldVersion Version = 1
	newVersion Version = 2
)

var hosts = []Host{"a", "b", "c", "d"}

// Draw returns the story of a seed.
func Draw(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	s := d.story(d.cluster())
	d.finish(&s)
	s.Program.CallsFail = s.Program.Messages && seed%2 == 0
	return s
}

func (d dice) story(c Cluster) Story {
	s := Story{Cluster: c, Program: d.program()}
	for i := range oneOf(d, 1, 2, 2, 3, 3, 3) {
		host := hosts[i]
		if d.chance(10) {
			host = hosts[0]
		}
		s.Replicas = append(s.Replicas, Replica{host, oldVersion})
	}
	if c.CrowdSize > 0 {
		s.Replicas = d.crowd(s.Replicas, c.CrowdSize)
	}
	if c.NoPorts {
		s.Replicas = []Replica{{"a", oldVersion}, {"b", oldVersion}, {"c", oldVersion}}
	}
	s.IsTangled = d.chance(70)
	s.Events = d.events(s)

	// Idle time is cheap only in memory, and only while no process is restarted again and again.
	s.Quiet = oneOf(d, 1*minute, 1*minute, 1*minute, 2*minute, 3*minute, 6*minute)
	if c.Kind == InMemory && !slices.ContainsFunc(s.Program.Workers, Worker.endsItsProcess) {
		s.Quiet = oneOf(d, 3*minute, 5*minute, 5*minute, 10*minute, 15*minute, 70*minute)
	}

	for i, w := range s.Program.Workers {
		if w.Restart == highlander.Permanent {
			s.Program.Workers[i].Tree = d.tree()
		}
	}
	if d.chance(30) {
		d.addCrontab(&s)
	}
	for i, w := range s.Program.Workers {
		if w.isInTree() && w.Health == nil {
			s.Program.Workers[i].TreeBackoff = oneOf(d, 0, 0, 10*second, 2*minute)
		}
	}
	if d.chance(8) && !c.NoPorts {
		d.useRevisions(&s)
	}
	s.Program.Messages = d.chance(40)
	if s.Program.Crontab == nil && d.chance(15) {
		d.addAccount(&s)
	}
	d.addResets(&s)
	if s.Program.Crontab != nil && d.chance(30) {
		d.addLostMount(&s)
	}
	if s.Program.Crontab != nil && d.chance(35) {
		s.Program.Crontab.MaxRuns = oneOf(d, 1, 1, 2)
		if d.chance(50) {
			d.addLongQueue(s.Program.Crontab)
		}
	}
	d.addTimes(s.Events)
	return s
}

// finish decides which rules apply to a story whose events are all drawn.
func (d dice) finish(s *Story) {
	if s.IsTangled && len(s.Events) > 1 {
		s.tangle()
		if s.Program.Crontab == nil && d.chance(25) {
			d.addSet(s)
		}
		return
	}

	s.IsTangled = false
	s.Events = []Event{d.onlyEvent(*s)}
	if slices.ContainsFunc(s.Program.Workers, Worker.endsItsProcess) { // its exits are the event of this story
		s.Events = nil
		return
	}
	if failure, ok := s.Events[0].Action.(PowerFailure); ok && len(failure.For) == 2 {
		s.tangle() // one machine returns while the survivor is still finding out that both are gone
		return
	}
	s.Quiet = max(s.Quiet, s.timeToSettle())
	if s.Cluster.isServer() && slices.ContainsFunc(s.Program.children(), func(c Child) bool { return c.Placement.Preempt != nil }) {
		s.Quiet = max(s.Quiet, 4*minute) // until placement must have come to rest
	}
}

// onlyEvent chooses one of the events of a story, and often delays it until the jobs have run. A lost mount and an
// edit need a special crontab, so they are preferred if the story has it.
func (d dice) onlyEvent(s Story) Event {
	event := oneOf(d, filter(s.Events, Event.standsAlone)...)
	if crontab := s.Program.Crontab; crontab != nil {
		switch isEdited := !slices.Equal(crontab.idsIn(oldVersion), crontab.idsIn(newVersion)); {
		case crontab.needsMount() && d.chance(80):
			event.Action = Unmount{hosts[0], d.between(20*second, 90*second)}
		case isEdited && d.chance(30):
			event.Action = Reload{Version: newVersion, Apart: oneOf(d, 0, 3*second)}
		}
	}
	event.After += oneOf(d, 0, d.between(0, minute), d.between(0, minute))
	return event
}

// standsAlone reports whether an event does more than to undo an earlier one.
func (e Event) standsAlone() bool {
	switch a := e.Action.(type) {
	case Request:
		return a.Verb != Resume
	case SetAccount:
		return a.Exists
	case Reload:
		return a.Version != oldVersion
	case Rollout:
		return a.Version != oldVersion
	}
	return true
}

// tangle leaves a story to the rules of safety and the settled rule. It makes sure that all faults stop, and that
// the story lasts long enough after that.
func (s *Story) tangle() {
	var lastFailure time.Duration
	for i, w := range s.Program.Workers {
		if w.endsItsProcess() {
			s.Program.Workers[i].IsMended = true
			lastFailure = max(lastFailure, min(w.Fault.After, 3*minute)+20*second)
		}
	}
	s.IsTangled, s.Quiet = true, lastFailure+s.timeToSettle()
}

type dice struct{ *rand.Rand }

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

// between returns whole milliseconds from least up to most.
func (d dice) between(least, most time.Duration) time.Duration {
	return least + time.Duration(d.Int64N(int64(most-least))).Truncate(ms)
}

// oneOf returns one of the values. Repeat a value to make it more likely.
func oneOf[T any](d dice, values ...T) T { return values[d.IntN(len(values))] }

func (d dice) someHosts() []Host {
	return oneOf(d, hosts[:1], hosts[:1], hosts[1:2], hosts[:2], hosts[1:])
}

func (d dice) cluster() Cluster {
	kind := oneOf(d, Notifying, Notifying, Polling, InMemory, InMemory)
	if kind == InMemory {
		return Cluster{Kind: kind}
	}
	return d.server(kind)
}

func (d dice) server(kind Kind) Cluster {
	ttl := oneOf(d, 12*second, 12*second, 20*second, 30*second)
	return Cluster{Kind: kind, TTL: ttl, RideOut: oneOf(d, 0, 0, 0, 2*ttl, 5*minute), Latency: oneOf(d, 0, 1*ms, 5*ms)}
}

func (d dice) program() Program {
	if d.chance(6) {
		return d.tenants()
	}

	// Most programs give all their children the same placement, as the flags of a crontab do.
	var p Program
	placement, shared := d.placement(), d.chance(70)
	for i := range oneOf(d, 1, 1, 1, 2, 2, 3, 3, 4, 5, 8) {
		if !shared {
			placement = d.placement()
		}
		if d.chance(50) {
			p.Workers = append(p.Workers, d.worker(d.child(fmt.Sprint("worker", i), placement)))
		} else {
			p.Jobs = append(p.Jobs, d.job(d.child(fmt.Sprint("job", i), placement)))
		}
	}
	return p
}

// tenants returns many spread workers, of which a few may be faulty.
func (d dice) tenants() Program {
	var p Program
	for i := range 15 + d.IntN(8) {
		w := Worker{ID: fmt.Sprint("tenant", i), Placement: Placement{Spread: true}}
		if i < 2 {
			w = d.worker(w.Child)
		}
		w.Backoff = 30 * second
		p.Workers = append(p.Workers, w)
	}
	return p
}

func (d dice) placement() Placement {
	var p Placement
	switch d.IntN(10) {
	case 0, 1:
		p.Newest = true
	case 2, 3, 4:
		p.Priority = map[Host]int{}
		for _, host := range hosts {
			p.Priority[host] = oneOf(d, 0, 0, 5, 10)
		}
		p.Spread = d.chance(20)
	case 5, 6, 7:
		return Placement{Spread: true}
	default:
		return Placement{}
	}

	if d.chance(60) {
		p.Preempt = map[Host]time.Duration{}
		after := oneOf(d, 5*second, 30*second)
		for _, host := range oneOf(d, hosts, d.someHosts()) {
			p.Preempt[host] = after
		}
	}
	return p
}

func (d dice) child(id string, placement Placement) Child {
	c := Child{ID: id, Placement: placement, Checkpoint: d.chance(25)}
	c.Shutdown = oneOf(d, 0, 0, 0, 1*second, 2*second, 20*second)
	if d.chance(30) {
		c.StopTime = d.between(0, c.shutdown())
	}
	if d.chance(20) {
		c.Ineligible = d.someHosts()
	}
	return c
}

func (d dice) fault(symptom Symptom, after time.Duration) Fault {
	f := Fault{Symptom: symptom, After: after}
	switch d.IntN(5) {
	case 0, 1:
		f.Hosts = d.someHosts()
	case 2:
		f.Version = oneOf(d, oldVersion, newVersion, newVersion)
	}
	return f
}

func (d dice) worker(c Child) Worker {
	w := Worker{Child: c}
	w.Restart = oneOf(d, highlander.Permanent, highlander.Permanent, highlander.Permanent, highlander.Transient)
	if d.chance(5) {
		w.Restart = highlander.Temporary
	}
	w.MaxRestarts = oneOf(d, 0, 0, 0, 0, -1, 1, 5)
	w.Backoff = oneOf(d, 0, 0, 10*second, 30*second, 30*second)

	switch d.IntN(12) {
	case 0, 1:
		w.Fault = d.fault(Fails, oneOf(d, 100*ms, 700*ms))
	case 2:
		w.Fault = d.fault(Fails, oneOf(d, 3*second, 20*second, 65*second, 127*second, 11*minute))
	case 3:
		w.Fault = d.fault(Exits, oneOf(d, 2*second, 7*second))
	case 4:
		w.Fault = d.fault(oneOf(d, FailsCheck, FailsCheck, Hangs), oneOf(d, 0, 0, 15*second, 100*second))
	}

	if w.Fault.Symptom == FailsCheck || w.Fault.Symptom == Hangs || d.chance(20) {
		w.Health = oneOf(d,
			&highlander.HealthCheck{},
			&highlander.HealthCheck{Interval: 5 * second, Timeout: 2 * second, Retries: 2},
			&highlander.HealthCheck{Interval: 3 * second, Timeout: 1 * second, Retries: 1, StartPeriod: 10 * second},
		)
	}
	return w
}

func (d dice) tree() []highlander.Strategy {
	var tree []highlander.Strategy
	for range oneOf(d, 0, 0, 0, 0, 1, 2, 3) {
		tree = append(tree, oneOf(d, highlander.OneForOne, highlander.OneForAll, highlander.RestForOne))
	}
	return tree
}

func (d dice) job(c Child) Job {
	j := Job{Child: c, Every: oneOf(d, 15*second, 30*second, 30*second, 1*minute, 1*minute, 2*minute)}
	j.Takes = oneOf(d, 50*ms, 1*second, 4*second, j.Every/2, j.Every*9/10, j.Every*3/2)
	j.MaxLate = oneOf(d, 0, 0, 0, 5*second, 20*second)
	j.Timeout = oneOf(d, 0, 0, 0, j.Takes+2*second)
	j.Drain = oneOf(d, 0, 0, -1, 3*second, 45*second)
	j.Rerun = d.chance(30)
	if d.chance(30) {
		j.Retries = 1 + d.IntN(2)
		j.RetryDelay = oneOf(d, 0, 2*second)
	}

	switch d.IntN(10) {
	case 0, 1:
		j.Fault = d.fault(Fails, oneOf(d, 50*ms, j.Takes))
	case 2:
		j.Fault = d.fault(Hangs, 0)
		j.Timeout = j.Takes + 2*second
		if j.Every == 15*second { // a longer interval would leave the story too few time-outs
			j.Timeout = (hangsAfterTicks + 2) * j.Every
		}
	}
	return j
}

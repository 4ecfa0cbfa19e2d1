package story

import (
	"slices"
	"time"

	"highlander/internal/connect/servererr"
)

// maxReplicas is how many replicas a drawn story has at most, except during a surge and in a crowd.
const maxReplicas = 4

// plot draws the events of a story. It tracks what they depend on.
type plot struct {
	dice
	Story
	replicas int
	version  Version
	paused   string // the id of a job, or ""
}

func (d dice) events(s Story) []Event {
	p := &plot{dice: d, Story: s, replicas: len(s.Replicas), version: oldVersion}
	events := make([]Event, 1)
	if s.IsTangled {
		events = make([]Event, 1+d.IntN(4))
	}
	for i := range events {
		events[i] = Event{After: d.between(2*second, 40*second), Aim: p.aim(), Action: p.action()}
	}
	return events
}

// aim often chooses a moment at which the holder of a job has something to save.
func (p *plot) aim() Aim {
	if len(p.Program.Jobs) == 0 || p.chance(50) {
		return Aim{}
	}
	job := oneOf(p.dice, p.Program.Jobs...)
	return Aim{Every: job.Every, Offset: oneOf(p.dice, 0, job.Takes) - oneOf(p.dice, -7*ms, -1*ms, 0, 1*ms, 100*ms, 2*second)}
}

func (p *plot) action() Action {
	if p.paused != "" && p.chance(50) {
		resume := Request{Verb: Resume, ID: p.paused}
		p.paused = ""
		return resume
	}
	if p.chance(15) && slices.ContainsFunc(p.Program.children(), Child.checksEligibility) {
		return Unmount{oneOf(p.dice, hosts[:3]...), p.between(1*second, 70*second)}
	}
	return oneOf(p.dice, p.deploy, p.deploy, p.kill, p.kill, p.scale, p.outage, p.outage, p.outage, p.command, p.command)()
}

func (p *plot) deploy() Action {
	p.version = oldVersion + newVersion - p.version
	deploy := Deploy{Version: p.version, Replicas: p.replicas, Surge: p.chance(50) && !p.Cluster.NoPorts, MinReady: p.between(1*second, 12*second)}
	if p.chance(25) {
		deploy.Replicas = 1 + p.IntN(p.replicas)
	}
	return deploy
}

func (p *plot) kill() Action {
	kill := Kill{Replica: p.IntN(p.replicas)}
	if p.replicas == 1 || p.Cluster.NoPorts || p.chance(70) {
		kill.RestartAfter = p.between(100*ms, 20*second)
	} else {
		p.replicas--
	}
	return kill
}

func (p *plot) scale() Action {
	if p.Cluster.NoPorts {
		return p.machineFault()
	}
	isFull := p.replicas == maxReplicas
	if p.Cluster.CrowdSize > 0 {
		isFull = p.replicas == maxCrowdReplicas
	}
	if isFull || p.replicas > 1 && p.chance(25) {
		p.replicas--
		return Leave{p.IntN(p.replicas + 1)}
	}
	p.replicas++
	return Join{oneOf(p.dice, crowdHosts[p.replicas-1], oneOf(p.dice, hosts...)), oneOf(p.dice, p.version, newVersion)}
}

func (p *plot) outage() Action {
	if p.Cluster.Kind == Embedded {
		return p.machineFault()
	}
	child := oneOf(p.dice, p.Program.children()...)
	if !p.Cluster.isServer() {
		return Request{Verb: Expire, ID: child.ID}
	}

	plain := Cluster{Kind: p.Cluster.Kind, TTL: p.Cluster.TTL} // without RideOut
	ttl, survivable := plain.ttl(), plain.survivableOutage(child)
	length := oneOf[time.Duration](p.dice, survivable, p.between(100*ms, survivable), p.between(survivable, ttl), p.between(ttl, 3*ttl))
	cutOff := CutOff{p.IntN(p.replicas), length, p.chance(40)}
	if p.Cluster.RideOut > 0 { // after a longer one two children run, which no rule allows
		cutOff.For = min(length, ttl/2)
	}
	block := Block{length, oneOf(p.dice, servererr.Slow, servererr.Full, servererr.Locked)}
	return oneOf[Action](p.dice, Hang{length}, block, Refuse{length}, SwitchOver{length}, cutOff)
}

func (p *plot) command() Action {
	if len(p.Program.Jobs) == 0 || p.chance(40) {
		return Request{Verb: Move, ID: oneOf(p.dice, p.Program.children()...).ID, To: oneOf(p.dice, "", oneOf(p.dice, hosts[:3]...))}
	}

	request := Request{Verb: oneOf(p.dice, Pause, Trigger), ID: oneOf(p.dice, p.Program.Jobs...).ID}
	if request.Verb == Pause {
		p.paused = request.ID
	}
	return request
}

// addTimes gives some pauses an end, and some triggers a past tick.
func (d dice) addTimes(events []Event) {
	for i, event := range events {
		length := oneOf(d, 0, 0, d.between(1*second, 20*second), d.between(20*second, 2*minute))
		switch a := event.Action.(type) {
		case PauseLine:
			a.For = length
			events[i].Action = a
		case Request:
			if a.Verb == Pause {
				a.For = length
			}
			a.PastTick = a.Verb == Trigger && d.chance(50)
			events[i].Action = a
		}
	}
}

// addResets may have an operator acknowledge the failures of each faulty job.
func (d dice) addResets(s *Story) {
	for _, job := range s.Program.Jobs {
		if job.Fault.Symptom != Healthy && d.chance(40) {
			d.insertEvent(s, Request{Verb: Reset, ID: job.ID})
		}
	}
}

// insertEvent adds an action at any position.
func (d dice) insertEvent(s *Story, action Action) {
	s.Events = slices.Insert(s.Events, d.IntN(len(s.Events)+1), Event{After: d.between(2*second, 40*second), Action: action})
}

package story

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"highlander/internal/connect/servererr"
)

// DrawAimed returns a story whose faults come in bursts, overlap, and mostly hit the replica that has run a job
// last. Each burst begins at a step of that job: the save before a run, the end of a run, an edit of the crontab
// or a pause.
func DrawAimed(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 3))}
	s := Story{
		Cluster:  Cluster{Kind: oneOf(d, Notifying, Notifying, Polling), TTL: 12 * second, Latency: oneOf(d, 1*ms, 5*ms, 50*ms)},
		Replicas: []Replica{{"a", oldVersion}, {"b", oldVersion}, {"c", oldVersion}}[:2+d.IntN(2)],
		IsAimed:  true,
	}
	h := hunt{dice: d, Story: &s, version: oldVersion}
	if d.chance(50) {
		s.Program.Jobs = []Job{d.frequentJob("job")}
		s.Program.Jobs[0].Rerun, s.Program.Jobs[0].Checkpoint = d.chance(30), d.chance(30)
		h.job = s.Program.Jobs[0]
	} else {
		s.Program.Crontab = &Crontab{MaxRuns: oneOf(d, 0, 0, 1)}
		for i := range 1 + d.IntN(2) {
			line := Line{Job: d.frequentJob(fmt.Sprint("line", i)), Overlap: d.chance(30), Edited: d.chance(60), Renamed: d.chance(30)}
			s.Program.Crontab.Lines = append(s.Program.Crontab.Lines, line)
		}
		h.job = s.Program.Crontab.Lines[0].Job
		s.Replicas[1].Version = oneOf(d, oldVersion, newVersion) // a take-over is then an edit too
	}
	for range 2 + d.IntN(3) {
		switch isCrontab := s.Program.Crontab != nil; {
		case isCrontab && d.chance(20):
			h.addLateSave()
		case isCrontab && d.chance(25):
			h.addQuickEdits()
		default:
			h.addBurst()
		}
	}
	if h.isPaused { // the settled rule requires no tick of a paused job
		s.Events = append(s.Events, Event{After: h.between(2*second, 15*second), Action: h.togglePause()})
	}
	s.tangle()
	return s
}

func (d dice) frequentJob(id string) Job {
	every := oneOf(d, 5*second, 15*second, 30*second)
	return Job{ID: id, Every: every, Takes: oneOf(d, 50*ms, 1*second, every/2, every*4/3), Drain: oneOf[time.Duration](d, 0, -1)}
}

// hunt draws the events of an aimed story.
type hunt struct {
	dice
	*Story
	job      Job // the one at which it aims
	version  Version
	isPaused bool
}

func (h *hunt) addBurst() {
	// A save takes a few times the latency.
	nearby := func() time.Duration { return h.between(0, 8*h.Cluster.Latency+ms) - 2*h.Cluster.Latency }
	aim := Aim{Every: h.job.Every, Offset: oneOf(h.dice, 0, 0, h.job.Takes) + nearby()}
	h.Events = append(h.Events, Event{After: h.between(2*second, 15*second), Aim: aim, Action: oneOf(h.dice, h.fault, h.fault, h.operation)()})

	for range 1 + h.IntN(4) {
		// The longest pause leads to the moment at which a holder that was cut off loses its lease.
		event := Event{After: oneOf(h.dice, max(0, nearby()), h.between(0, 500*ms), h.between(5*second, 14*second))}
		if h.chance(25) {
			event.Aim = aim
		}
		event.Action = oneOf(h.dice, h.fault, h.fault, h.operation)()
		h.Events = append(h.Events, event)
	}
}

// addLateSave holds back the save before a run until another replica has taken over, and then gives all
// replicas one version of the crontab.
func (h *hunt) addLateSave() {
	cut := CutOff{For: h.Cluster.TTL + h.between(0, 3*second)}
	h.Events = append(h.Events,
		Event{After: h.between(2*second, 15*second), Aim: Aim{Every: h.job.Every, Offset: h.between(0, h.Cluster.Latency) - ms}, Action: OnLastRunner{h.job.ID, cut}},
		Event{After: cut.For + h.between(0, 2*second), Action: Reload{Version: h.version}},
	)
}

// addQuickEdits edits the crontab just before a tick, and again while that edit takes effect.
func (h *hunt) addQuickEdits() {
	aim := Aim{Every: h.job.Every, Offset: -h.between(0, 6*h.Cluster.Latency)}
	h.Events = append(h.Events, Event{After: h.between(2*second, 15*second), Aim: aim, Action: h.edit()})
	for range 1 + h.IntN(3) {
		h.Events = append(h.Events, Event{After: h.between(0, 16*h.Cluster.Latency), Action: h.edit()})
	}
}

func (h *hunt) edit() Action {
	h.version = oldVersion + newVersion - h.version
	return Reload{Version: h.version}
}

func (h *hunt) fault() Action {
	length := oneOf(h.dice, h.between(100*ms, 3*second), h.between(5*second, 14*second), h.between(12*second, 25*second))
	return oneOf[Action](h.dice,
		OnLastRunner{h.job.ID, Kill{RestartAfter: h.between(10*ms, second)}},
		OnLastRunner{h.job.ID, Restart{}},
		OnLastRunner{h.job.ID, CutOff{For: length}},
		OnLastRunner{h.job.ID, CutOff{For: length, OneWay: true}},
		Meanwhile{oneOf[Action](h.dice, Hang{length}, Block{length, servererr.Slow}, SwitchOver{length})},
	)
}

func (h *hunt) operation() Action {
	switch {
	case h.Program.Crontab != nil && h.chance(50):
		return h.edit()
	case h.chance(40):
		return Meanwhile{Request{Verb: Move, ID: h.id()}}
	}
	return h.togglePause()
}

// id returns the id that an operator names.
func (h *hunt) id() string {
	if h.Program.Crontab != nil {
		return crontabName
	}
	return h.job.ID
}

func (h *hunt) togglePause() Action {
	h.isPaused = !h.isPaused
	return Meanwhile{Request{Verb: map[bool]Verb{true: Pause, false: Resume}[h.isPaused], ID: h.id()}}
}

// Meanwhile begins an outage or a request, and lets the story go on. It first waits until the previous outage,
// or request, has ended.
type Meanwhile struct{ Action Action }

func (a Meanwhile) do(w *world) {
	running := &w.outage
	if _, isRequest := a.Action.(Request); isRequest {
		running = &w.request
	}
	running.Wait()
	running.Go(func() { a.Action.do(w) })
}

// Restart shuts a replica down, and starts it again at once.
type Restart struct{ Replica int }

func (a Restart) do(w *world) {
	old := w.replicas[a.Replica]
	old.stop()
	w.replicas[a.Replica] = w.startReplica(old.Replica)
}

// OnLastRunner does a [Kill], a [Restart] or a [CutOff] to the replica on whose host a job has run last, or to the
// first replica. The story goes on during a CutOff.
type OnLastRunner struct {
	ID     string
	Action Action
}

func (a OnLastRunner) do(w *world) {
	var host Host
	w.record(func(j *Journal) {
		if runs := filter(j.Runs, func(r *Run) bool { return r.ID == a.ID }); len(runs) > 0 {
			host = last(runs).Process.Host
		}
	})
	replica := max(0, slices.IndexFunc(w.replicas, func(s *supervisor) bool { return s.Host == host }))

	switch action := a.Action.(type) {
	case Kill:
		action.Replica = replica
		action.do(w)
	case Restart:
		Restart{replica}.do(w)
	case CutOff:
		w.outage.Wait()
		if p := w.replicas[replica].current.Load(); p != nil {
			w.outage.Go(func() { action.separate(w, p) })
		}
	}
}

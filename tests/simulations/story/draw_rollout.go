package story

import (
	"cmp"

	"highlander"
)

// useRevisions reduces a story to one worker with revisions, and turns its deploys into rollouts.
func (d dice) useRevisions(s *Story) {
	w := d.worker(d.child("worker", Placement{}))
	w.Revisions, w.Restart, w.Backoff, w.Ineligible = true, highlander.Permanent, 30*second, nil
	if w.Fault.Symptom == Exits || (w.Fault.Symptom == Healthy && d.chance(40)) { // the command takes an early exit for a failure
		w.Fault = Fault{Symptom: Fails, After: oneOf(d, 100*ms, 3*second, 14*second)}
	}
	if w.Fault.Symptom != Healthy {
		w.Fault.Hosts, w.Fault.Version = nil, oneOf(d, oldVersion, newVersion, newVersion, newVersion)
	}
	s.Program = Program{Workers: []Worker{w}}

	rollout := func(version Version) Rollout {
		return Rollout{Version: version, Replicas: len(s.Replicas), Surge: oneOf(d, 1, 1, 2), MinReady: oneOf(d, 0, 8*second), Deadline: 90 * second}
	}
	p := &plot{dice: d, Story: *s, replicas: len(s.Replicas)}
	begin, first := d.between(2*second, 50*second), rollout(newVersion)
	oldTrial := trialTime
	if w.Health != nil {
		oldTrial = max(oldTrial, cmp.Or(w.Health.Interval, highlander.DefaultHealthInterval))
	}
	first.Deadline += max(oldTrial-begin, 0) // the new version waits for the rest of the old version's trial
	s.Events = []Event{{After: begin, Action: first}}
	for range d.IntN(3) {
		restart := Kill{Replica: d.IntN(p.replicas), RestartAfter: d.between(100*ms, 20*second)}
		action := oneOf[Action](d, restart, p.outage(), p.command(), rollout(oldVersion))
		s.Events = append(s.Events, Event{After: d.between(2*second, 40*second), Action: action})
	}
}

package story

import (
	"fmt"
	"slices"
	"time"
)

// addCrontab gives a story a named crontab, and events for it.
func (d dice) addCrontab(s *Story) {
	c := &Crontab{Placement: d.placement()}
	c.Placement.Spread = false
	for i := range oneOf(d, 1, 2, 3, 4) {
		c.Lines = append(c.Lines, d.line(fmt.Sprint("line", i)))
	}
	s.Program.Crontab = c

	for range d.IntN(3) {
		var action Action = Reload{Version: oneOf(d, oldVersion, newVersion), Apart: oneOf(d, 0, 3*second)}
		if d.chance(30) {
			action = Request{Verb: Move, ID: crontabName}
		}
		d.insertEvent(s, action)
	}
	if d.chance(30) {
		s.Events = slices.Insert(s.Events, d.IntN(len(s.Events)+1), Event{After: d.between(2*second, 40*second), Action: Spoil{d.IntN(maxReplicas)}})
	}
	d.addOperation(s)
	for i := range s.Events {
		if d.chance(30) {
			s.Events[i].Aim = Aim{Every: oneOf(d, c.Lines...).Every, Offset: oneOf(d, -1*ms, 0, 1*ms, 7*ms)}
		}
	}
}

// addOperation may add a downtime, a pause of one line, and a pause of the whole crontab.
func (d dice) addOperation(s *Story) {
	insertFrom := func(first int, action Action) (position int) {
		position = first + d.IntN(len(s.Events)+1-first)
		s.Events = slices.Insert(s.Events, position, Event{After: d.between(2*second, 40*second), Action: action})
		return position
	}

	if d.chance(35) {
		insertFrom(0, Downtime{For: d.between(20*second, 80*second)})
	}
	if line := oneOf(d, s.Program.Crontab.Lines...); line.Only == 0 && d.chance(30) {
		insertFrom(0, PauseLine{ID: line.ID})
	}
	if d.chance(30) {
		paused := insertFrom(0, Request{Verb: Pause, ID: crontabName})
		if d.chance(80) {
			insertFrom(paused+1, Request{Verb: Resume, ID: crontabName})
		}
	}
}

// addLostMount makes the crontab depend on a mount, which a host loses for a time.
func (d dice) addLostMount(s *Story) {
	for i := range s.Program.Crontab.Lines {
		s.Program.Crontab.Lines[i].NeedsMount = true
	}
	d.insertEvent(s, Unmount{oneOf(d, hosts[:2]...), d.between(20*second, 90*second)})
}

// addLongQueue adds lines that take all slots for over a minute, and a line that waits behind them.
func (d dice) addLongQueue(c *Crontab) {
	add := func(id string, takes time.Duration) {
		c.Lines = append(c.Lines, Line{ID: id, NeedsMount: c.needsMount(), Every: 2 * minute, Takes: takes})
	}
	for i := range c.MaxRuns {
		add(fmt.Sprint("long", i), oneOf(d, 70*second, 110*second))
	}
	add("waiting", second)
}

func (d dice) line(id string) Line {
	job := Job{ID: id, Every: oneOf(d, 15*second, 30*second, 30*second, 1*minute)}
	job.Takes = oneOf(d, 50*ms, 1*second, job.Every/2, job.Every*3/2)
	job.Drain = oneOf(d, 0, 0, -1, 45*second)
	return Line{Job: job, Overlap: d.chance(30), Edited: d.chance(40), Renamed: d.chance(30), Only: oneOf(d, 0, 0, 0, 0, oldVersion, newVersion)}
}

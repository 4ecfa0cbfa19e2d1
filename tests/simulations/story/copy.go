package story

import (
	"errors"
	"time"
)

// Copy is the crontab file of a process from some time on.
type Copy struct {
	From    time.Duration
	Version Version // the last one that was loaded
	Bad     bool
}

// copyAt returns the copy that a process with a crontab has at t.
func (p *Process) copyAt(t time.Duration) Copy {
	return last(filter(p.Copies, func(c Copy) bool { return c.From <= t }))
}

// Spoil makes the crontab file of a process bad until the next [Reload]. Its position among the
// replicas wraps around.
type Spoil struct{ Replica int }

func (a Spoil) do(w *world) {
	if p := w.replicas[a.Replica%len(w.replicas)].current.Load(); p != nil {
		p.record(func(*Journal) { p.Copies = append(p.Copies, Copy{From: now(), Version: p.CrontabVersion, Bad: true}) })
		p.crontab.SetReloadError(errors.New("line 1 is bad"))
	}
}

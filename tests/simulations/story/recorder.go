package story

import "sync"

// recorder guards a journal while its story is played. Go cannot kill a goroutine, so it also
// hides what the children of a killed process go on to do.
type recorder struct {
	mu      sync.Mutex
	journal Journal
	closed  bool
}

// record lets change edit the journal, unless that is closed.
func (r *recorder) record(change func(*Journal)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		change(&r.journal)
	}
}

// recordFor is like record, but ignores a process that was killed.
func (r *recorder) recordFor(p *Process, change func(*Journal)) {
	r.record(func(j *Journal) {
		if !p.Killed {
			change(j)
		}
	})
}

// recordKill ends a process and its runs.
func (r *recorder) recordKill(p *Process) {
	r.recordFor(p, func(j *Journal) {
		p.Killed = true
		p.Stopping = min(p.Stopping, now())
		p.To = now()
		for _, run := range j.Runs {
			if run.Process == p && run.Ending == Running {
				run.Ending = Killed
				run.To = now()
			}
		}
	})
}

// close returns the journal, which no longer changes.
func (r *recorder) close() *Journal {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return &r.journal
}

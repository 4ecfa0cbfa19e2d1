package story

// checkTreeBackoff requires that a supervisor restarts a worker with Child.Backoff at once or after
// the pause that is due, and never gives up. Each lease has a new tree, which counts from zero.
func (c waitsRule) checkTreeBackoff(w Worker) {
	w.Backoff = w.TreeBackoff
	var state restarts
	runs := c.runs[w.ID]
	for i := 1; i < len(runs); i++ {
		r, next := runs[i-1], runs[i]
		if next.Process != r.Process || next.LeaseSince != r.LeaseSince {
			state = restarts{}
			continue
		}

		due := Span{r.To, r.To}
		if atOnce := state.count(w, r); !atOnce {
			due = Span{state.notBefore, r.To + state.pause}
			if r.Ending == Returned { // count does not follow the pauses after exits that come too fast
				due.To = r.To + w.Backoff
			}
		}
		if !due.contains(next.From) {
			c.failf(w.ID, next.From, "its supervisor should restart it between %s and %s", clock(due.From), clock(due.To))
		}
	}

	for _, p := range c.Processes {
		if p.GaveUpOn == w.ID {
			c.failf(w.ID, p.Stopping, "%v gives up in spite of Child.Backoff", p)
		}
	}
}

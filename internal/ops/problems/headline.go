package problems

import "fmt"

// Headline returns one sentence about the worst problem.
func (a Assessment) Headline() string {
	if a.cutOff != "" {
		return fmt.Sprintf("Nothing runs on %s, which cannot see the rest of the cluster; the work may be running there.", a.cutOff)
	}
	if len(a.IDs) == 0 && a.pause.Cause != "" {
		return fmt.Sprintf("Nothing runs, as %s.", a.pause.Cause)
	}
	if len(a.IDs) == 0 {
		return "Nothing runs: the cluster has no ids."
	}
	if len(a.Problems) == 0 {
		return "All work is being done."
	}

	worst := a.Worst()
	others := -worst.Count
	for _, p := range a.Problems {
		if p.Severity == worst.Severity {
			others += p.Count
		}
	}
	if worst.Count > 1 {
		worst.Subject = countIDs(worst.Count)
	}
	which := fmt.Sprintf("%s: %s", worst.Subject, worst.Kind)
	if others > 0 {
		which += fmt.Sprintf(", and %s more", groupDigits(others))
	}
	return fmt.Sprintf("%s (%s).", worst.verdict(), which)
}

// Worst returns the problem that the headline names, if any. It prefers any other error to a failed reload
// of a crontab, because a failed reload stops no work.
func (a Assessment) Worst() Problem {
	if len(a.Problems) == 0 {
		return Problem{}
	}
	for _, p := range a.Problems {
		if p.Severity == Error && !p.isFailedReload {
			return p
		}
	}
	return a.Problems[0]
}

// verdict returns the main clause of the headline, which says how the problem affects the work.
func (p Problem) verdict() string {
	switch {
	case p.Severity == Warning:
		return "There are warnings, but no errors"
	case p.isFailedReload:
		return "A crontab was not reloaded, and its previous version is still in use"
	case p.isBadList: // its other jobs may be running
		return "A set has a problem with its list of jobs"
	case p.Kind == HolderSilent: // the holder may still be working, and only be unreachable
		return "Work may have stopped"
	case p.Kind == CrashLoop: // the child may be running at this moment
		return "Work keeps failing"
	case p.Kind == InCron:
		return "Work is being done twice"
	case p.Kind == InterruptedOften:
		return "Work keeps stopping"
	}
	return "Work is not being done"
}

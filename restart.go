package highlander

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

const (
	// firstBackoff is the first pause of a back-off, before the jitter.
	firstBackoff = time.Second

	// stableAfter is how long a child has to be healthy for a restartPolicy to forget its failures.
	stableAfter = time.Minute
)

// Restart says when a child that ended by itself is run again, as in OTP's
// child specifications.
type Restart int

const (
	// Permanent children are always restarted.
	Permanent Restart = iota
	// Transient children are restarted if they failed: returned an error or
	// panicked. A child that returned nil is done.
	Transient
	// Temporary children are never restarted: however they end, they are done.
	Temporary
)

// String returns the name of r in lower case.
func (r Restart) String() string {
	names := [...]string{Permanent: "permanent", Transient: "transient", Temporary: "temporary"}
	if r < 0 || int(r) >= len(names) {
		return fmt.Sprintf("Restart(%d)", int(r))
	}
	return names[r]
}

// isDone reports whether a child that has ended by itself with err is done.
func (k childKind) isDone(restart Restart, err error) bool {
	return restart == Temporary || (restart == Transient && err == nil) || k.isFinal(err)
}

// isFinal reports whether a child that has failed with err must not run again. A function that
// passes on the error of a supervisor has merely failed.
func (k childKind) isFinal(err error) bool {
	if k.supervisor != nil {
		_, done := err.(doneError) //nolint:errorlint // an escalation may wrap one
		return done
	}
	return errors.As(err, new(hooks.FinalError))
}

// restartPolicy decides whether a child that has ended may be restarted in place. A singleton has
// one for its child, and a supervisor has one for each of its children. It does no I/O and reads no
// clock. Its counts last for one call of Serve; the counts that users see are a [failureSeries].
//
// There are two rules, with the same limit:
//
//   - Too fast: more restarts than the limit within the window. Every exit counts, with or without
//     an error, as do the exits of siblings. This is OTP's restart intensity.
//   - Too often: more failures of this child in a row than the limit, however slowly they come.
//
// A child with back-off that breaks a rule runs again after a pause, instead of being given up.
//
// Invariants:
//
//   - inRow grows only with a failure. A clean exit is a failure only if it comes too fast.
//   - inRow returns to zero after any other clean exit, after [stableAfter] of healthy time,
//     and when the child is done.
//   - cleanFor is zero after a failure.
//   - The pauses grow until the child has had [stableAfter] of healthy time, or is done.
type restartPolicy struct {
	limit    *restartLimit // shared with the siblings, unless the child backs off
	inRow    int           // consecutive failures
	cleanFor time.Duration // the sum of the last runs, if they have ended without an error
	pauses   retry.Backoff // Max is zero without back-off
	paused   int           // how many pauses there have been since they were reset
}

// newRestartPolicy returns a policy that backs off for up to maxPause, unless that is zero.
func newRestartPolicy(limit *restartLimit, maxPause time.Duration) restartPolicy {
	return restartPolicy{limit: limit, pauses: retry.Backoff{First: firstBackoff, Max: maxPause}}
}

// sibling returns the policy for one of the children that share l. A child with back-off counts its
// restarts alone: it must not use up those of siblings that would be given up.
func (l *restartLimit) sibling(maxPause time.Duration) restartPolicy {
	if maxPause > 0 {
		l = &restartLimit{max: l.max, window: l.window}
	}
	return newRestartPolicy(l, maxPause)
}

// restartLimit has the settings of sibling policies, and their recent restarts.
type restartLimit struct {
	max    int
	window time.Duration
	recent []restart // oldest first; none is more than one window older than the last
}

type restart struct {
	at time.Time
	by *restartPolicy
}

// verdict is the decision of a [restartPolicy] about one exit. A greater verdict is more severe.
type verdict int

const (
	cleanExit           verdict = iota // restart the child; it has not failed
	withinLimit                        // restart the child; it has failed
	tooOften                           // it has failed too often in a row
	tooFast                            // it has used up the restarts of the window
	tooFastWithSiblings                // it has used them up only together with its siblings
)

// isTooFast reports whether the restarts of the window are used up.
func (v verdict) isTooFast() bool { return v == tooFast || v == tooFastWithSiblings }

// allowsRestart reports whether the child may be restarted in place.
func (v verdict) allowsRestart() bool { return v == cleanExit || v == withinLimit }

// noteRun takes in a run that has ended, for whatever reason, and returns for how long the child
// has been healthy. Call it before noteExit or noteFailure. clean says that the child has returned
// nil without being told to stop. Such runs add up, since many programs work in short rounds.
func (p *restartPolicy) noteRun(healthyFor time.Duration, clean bool) (total time.Duration) {
	total = p.cleanFor + healthyFor
	p.cleanFor = 0
	if clean {
		p.cleanFor = total
	}

	if total >= stableAfter {
		p.inRow, p.paused = 0, 0
		p.pauses.Reset()
	}
	return total
}

// noteExit judges a child that has ended by itself with err, which may be nil. If it breaks both
// rules, the verdict is that it is too fast.
func (p *restartPolicy) noteExit(now time.Time, err error) verdict {
	fits := p.limit.add(restart{now, p})
	if err == nil && fits {
		p.inRow = 0
		return cleanExit
	}

	v := p.noteFailure()
	switch {
	case fits:
		return v
	case p.limit.countOf(p) > p.limit.max:
		return tooFast
	}
	return tooFastWithSiblings
}

// noteFailure judges a failure by the rule "too often" alone. That is all for an unhealthy child,
// which has not ended by itself.
func (p *restartPolicy) noteFailure() verdict {
	p.cleanFor = 0
	p.inRow++
	if p.inRow > p.limit.max {
		return tooOften
	}
	return withinLimit
}

// noteEscalation adds the count of a supervisor within the child, whose restarts this policy
// has not seen. inRow is the number of consecutive failures, including the one that has escalated,
// which noteExit has counted already.
func (p *restartPolicy) noteEscalation(inRow int) { p.inRow += max(0, inRow-1) }

// noteDone forgets the failures of a child that is done. A strategy may start it again.
func (p *restartPolicy) noteDone() {
	p.inRow, p.cleanFor, p.paused = 0, 0, 0
	p.pauses.Reset()
}

// backsOff reports whether a verdict that allows no restart leads to a pause.
func (p *restartPolicy) backsOff() bool { return p.pauses.Max > 0 }

// nextPause returns the pause that follows such a verdict.
func (p *restartPolicy) nextPause() time.Duration {
	p.paused++
	return p.pauses.Next()
}

// refusal returns the error for a verdict that allows no restart. last is the child's last failure.
func (p *restartPolicy) refusal(v verdict, name string, last error) error {
	who := fmt.Sprintf("child %q", name)
	if v == tooFastWithSiblings {
		who += " and its siblings"
	}
	rule := "failures in a row"
	if v.isTooFast() {
		rule = fmt.Sprintf("within %v", p.limit.window)
	}
	return fmt.Errorf("%w of %s: more than %d %s; the last failure: %w", ErrTooManyRestarts, who, p.limit.max, rule, failure(last))
}

// add counts r, and reports whether the restarts of the window are within the limit. A restart that
// is exactly one window old still counts.
func (l *restartLimit) add(r restart) (fits bool) {
	l.recent = slices.DeleteFunc(l.recent, func(old restart) bool { return r.at.Sub(old.at) > l.window })
	l.recent = append(l.recent, r)
	return len(l.recent) <= l.max
}

// countOf returns how many of the recent restarts belong to p.
func (l *restartLimit) countOf(p *restartPolicy) (n int) {
	for _, r := range l.recent {
		if r.by == p {
			n++
		}
	}
	return n
}

// gaveUpError is the error of a singleton whose child has failed too often. ErrTooManyRestarts does
// not identify it, as the error of a child that is done may match that too.
type gaveUpError struct {
	error
	singleton *Singleton
}

func (e gaveUpError) Unwrap() error { return e.error }

// gaveUp reports whether Serve has returned err because the child has failed too often.
func (s *Singleton) gaveUp(err error) bool {
	e, ok := errors.AsType[gaveUpError](err)
	return ok && e.singleton == s
}

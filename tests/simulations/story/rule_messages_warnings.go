package story

import (
	"slices"
	"strings"
	"time"

	"highlander/internal/ops/problems"
)

// warnAfter is the time of docs/reference/messages.md.
const warnAfter = 10 * time.Minute

// checkWarnings is the rule that --notify hears once of a warning that lasts, and once of its end.
func (c messagesRule) checkWarnings() {
	type subject struct {
		id   string
		kind problems.Kind
	}

	// Jobs with the same warning share a message, which has the id of the first. It stays open until the warnings of
	// all those jobs are over, so the first job can meanwhile get a message of its own.
	previous, shared := map[subject]*Message{}, map[subject]bool{}
	for _, m := range c.Warnings {
		s := subject{m.ID, m.Kind}
		before := previous[s]
		previous[s] = m

		wasShared := shared[s]
		shared[s] = wasShared || strings.Count(m.Text, string(m.Kind)) > 1
		switch {
		case before == nil && m.IsRecovery:
			c.failf(m.ID, m.At, "--notify hears of the end of the warning %q alone", m.Kind)
		case before != nil && before.IsRecovery == m.IsRecovery && !wasShared && !c.mayBeUnsaved(before):
			c.failf(m.ID, m.At, "--notify hears of the warning %q again, after %s", m.Kind, clock(before.At))
		case !m.IsRecovery && !c.hasLasted(m):
			c.failf(m.ID, m.At, "--notify hears of the warning %q, which has not lasted", m.Kind)
		}
	}
	c.checkLastingWarningIsSent()
}

// hasLasted reports whether status has shown a warning whenever it was asked in the time before a call.
func (c messagesRule) hasLasted(m *Message) bool {
	if m.Kind == problems.RanTwice || m.Kind == problems.HeldTwice {
		return true
	}
	if m.Kind == problems.Interrupted {
		return c.mayLookBack(m.Kind, m.At)
	}
	during := Span{m.At - warnAfter + callDelay, m.At - callDelay}
	lacksIt := func(s Snapshot) bool { return during.contains(s.At) && s.Err == nil && !s.shows(m.Kind) }
	return m.At >= warnAfter && !slices.ContainsFunc(c.Snapshots, lacksIt)
}

// checkLastingWarningIsSent requires a message for a warning about the copies of a crontab, which only an
// event can change, if the story ends with it after a long time of rest.
func (c messagesRule) checkLastingWarningIsSent() {
	end := last(c.Snapshots)
	during := Span{end.At - warnAfter - callDelay, end.At}
	holder := end.Status(crontabName).Holder
	if !c.Quiet.covers(during) || !c.isWatched(crontabName, during) || holder.Since.Sub(epoch) > during.From {
		return
	}

	for _, kind := range []problems.Kind{problems.BadCrontab, problems.EmptyCrontab, problems.CopiesDiffer} {
		calls := filter(c.Warnings, func(m *Message) bool { return m.Kind == kind })
		if end.shows(kind) && (len(calls) == 0 || last(calls).IsRecovery) {
			c.failf(crontabName, end.At, "--notify never hears of the warning %q", kind)
		}
	}
}

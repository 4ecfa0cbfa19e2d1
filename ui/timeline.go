package ui

import (
	"slices"
	"strconv"
	"time"

	"highlander"
	"highlander/internal/ops/problems"
)

const remembered = 10 * time.Minute // how far a timeline goes back

// timeline is who has held an id lately. Of a time that is in neither list, nothing is known: the
// cluster records when a lease has ended, but not when it began.
type timeline struct {
	Spans []span `json:"spans"`          // the leases that the page has seen, the earliest first
	Gaps  []gap  `json:"gaps,omitempty"` // the earliest first
}

// span is the time for which a node has held an id.
type span struct {
	Node        string    `json:"node"`
	Token       uint64    `json:"token"`
	TokenString string    `json:"token_string"` // JavaScript rounds numbers above 2^53
	From        time.Time `json:"from"`
	Until       time.Time `json:"until,omitzero"` // zero: it still does
}

func (s span) isOf(h highlander.Holder) bool { return s.Node == h.Node && s.From.Equal(h.Since) }

// gap is a time for which an id had no holder. It is empty if only its beginning is known.
type gap struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until,omitzero"`  // zero: it still has none
	Cause string    `json:"cause,omitempty"` // from the history
}

// follow takes over a sighting, and returns whether the holders have changed since the previous
// one, which was at the time seen.
func (t *timeline) follow(seen time.Time, s sighting, diff historyDiff) (moved bool) {
	for _, c := range diff.corrected {
		t.correct(c)
	}

	for i := range t.Spans {
		if sp := &t.Spans[i]; sp.Until.IsZero() && !slices.ContainsFunc(s.holders, sp.isOf) {
			sp.Until, moved = later(sp.From, endOf(*sp, seen, diff.added)), true
		}
	}

	for _, end := range diff.added {
		t.closeGap(seen) // a lease has come and gone since then
		if end.Reason != highlander.ReasonFinished {
			t.Gaps = append(t.Gaps, gap{From: end.Time, Cause: problems.Cause(end)})
		}
	}
	if len(s.holders) == 0 && s.status.State != highlander.IDFinished && t.openGap() == nil {
		t.Gaps = append(t.Gaps, gap{From: s.time})
	}

	for _, h := range s.holders {
		moved = t.hold(h, s) || moved
	}
	return moved
}

// endOf returns when a lease has ended: as the history says, or else when it was last seen.
func endOf(s span, seen time.Time, added []highlander.LeaseEnd) time.Time {
	// If the whole history is new, the end of this lease may have been pushed out of it.
	if len(added) > 0 && len(added) < highlander.MaxHistory && added[0].Node == s.Node {
		return added[0].Time
	}
	return seen
}

// hold records a holder, and returns whether it is new.
func (t *timeline) hold(h highlander.Holder, s sighting) bool {
	t.closeGap(h.Since)
	current := span{Node: h.Node, Token: h.Token, TokenString: strconv.FormatUint(h.Token, 10), From: h.Since}

	if i := slices.IndexFunc(t.Spans, func(sp span) bool { return sp.isOf(h) }); i >= 0 {
		wasOutOfSight := !t.Spans[i].Until.IsZero()
		if wasOutOfSight {
			t.Gaps = slices.DeleteFunc(t.Gaps, func(g gap) bool { return !g.From.Before(h.Since) })
		}
		t.Spans[i] = current
		return wasOutOfSight
	}

	if len(s.holders) == 1 && len(t.Spans) > 0 {
		t.separate(h.Since, s.gap)
	}
	t.Spans = append(t.Spans, current)
	return true
}

// separate ends the earlier leases before one that has begun at since, after a gap if that is known.
func (t *timeline) separate(since time.Time, exactGap time.Duration) {
	last := t.lastEnded()
	if ended := since.Add(-exactGap); exactGap > 0 && ended.After(last.From) {
		last.Until = ended
		t.Gaps = slices.DeleteFunc(t.Gaps, func(g gap) bool { return g.Until.After(ended) })
		t.Gaps = append(t.Gaps, gap{From: ended, Until: since})
	}

	for i := range t.Spans {
		if s := &t.Spans[i]; s.Until.After(since) {
			s.Until = later(s.From, since)
		}
	}
}

// correct moves the end of a lease, and the beginning of the gap after it.
func (t *timeline) correct(c correction) {
	i := slices.IndexFunc(t.Gaps, func(g gap) bool { return g.From.Equal(c.guess.Time) })
	if i < 0 {
		return
	}
	g := &t.Gaps[i]
	g.Cause = problems.Cause(c.actual)
	if !g.Until.IsZero() && c.actual.Time.After(g.Until) { // the node has noticed the loss late
		return
	}

	g.From = c.actual.Time
	for i := range t.Spans {
		if s := &t.Spans[i]; s.Node == c.guess.Node && s.Until.Equal(c.guess.Time) {
			s.Until = c.actual.Time
		}
	}
}

// lastEnded returns the span that has ended last, which after a netsplit need not have begun last.
// There must be one.
func (t *timeline) lastEnded() *span {
	last := &t.Spans[0]
	for i := range t.Spans {
		if !t.Spans[i].Until.Before(last.Until) {
			last = &t.Spans[i]
		}
	}
	return last
}

// openGap returns the gap that has not ended, or nil.
func (t *timeline) openGap() *gap {
	if n := len(t.Gaps); n > 0 && t.Gaps[n-1].Until.IsZero() {
		return &t.Gaps[n-1]
	}
	return nil
}

func (t *timeline) closeGap(at time.Time) {
	if g := t.openGap(); g != nil {
		g.Until = later(g.From, at)
	}
}

// running returns the spans that have not ended.
func (t *timeline) running() []span {
	return slices.DeleteFunc(slices.Clone(t.Spans), func(s span) bool { return !s.Until.IsZero() })
}

func (t *timeline) dropOld(now time.Time) {
	isOld := func(until time.Time) bool { return !until.IsZero() && now.Sub(until) > remembered }
	t.Spans = slices.DeleteFunc(t.Spans, func(s span) bool { return isOld(s.Until) })
	t.Gaps = slices.DeleteFunc(t.Gaps, func(g gap) bool { return isOld(g.Until) })
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
)

const (
	maxNews     = 50
	groupWindow = 30 * time.Second // similar changes within this time are merged into one event
)

// Change is a change of the holder of one id, or an event of a job: see [JobChanges].
type Change struct {
	ID   string
	Time time.Time
	Gap  time.Duration // for how long the id had no holder; zero if unknown

	Overlap time.Duration // if Twice is set, how long both nodes held the id
	Details
}

// Details describes a change apart from its id and timing. Changes with equal Details can be merged into one
// event.
type Details struct {
	From     string // the node that lost the id, if any
	To       string // the node that held the id afterwards, if any
	Beside   string // another node that holds the id at the same time as To
	Cause    string // why From lost the id
	Finished bool   // the child finished on From
	Twice    Kind   // RanTwice or HeldTwice if From and To held the id at once

	// These fields are true if From or To released its lease because its eligibility check failed. Such a node
	// may never have run the child, so the text does not say that the id "moved" from it or to it.
	fromIneligible, toIneligible bool

	job jobEvent // set for an event of a job; for a failed run, From is its node and Cause its error
}

// LeaseEnds returns the history of an id, without the placeholder of an id that was never held.
func LeaseEnds(id highlander.IDStatus) []highlander.LeaseEnd {
	if len(id.History) == 1 && id.History[0].Time.IsZero() {
		return nil
	}
	return id.History
}

// Changes returns the changes of holder in the history of an id, the oldest first. It skips the history entries
// in known, which the caller has already processed.
func Changes(id highlander.IDStatus, known []highlander.LeaseEnd) []Change {
	var changes []Change
	for i, end := range slices.Backward(LeaseEnds(id)) {
		if slices.ContainsFunc(known, func(k highlander.LeaseEnd) bool { return k.Node == end.Node && k.Time.Equal(end.Time) }) {
			continue
		}

		c := Change{ID: id.ID, Time: end.Time, From: end.Node, Cause: Cause(end)}
		c.fromIneligible = end.Reason == highlander.ReasonIneligible
		switch {
		case end.Reason == highlander.ReasonFinished:
			c.Finished = true
		case i > 0:
			c.To = id.History[i-1].Node
			c.toIneligible = id.History[i-1].Reason == highlander.ReasonIneligible
		case id.Holder.Node != "":
			c.To = id.Holder.Node
			// The two times come from different clocks, so fractions of a second mean nothing.
			c.Gap = max(0, id.Holder.Since.Sub(end.Time).Truncate(time.Second))
		}
		if !end.OverlapSince.IsZero() && c.To != "" {
			c.Twice, c.Overlap = overlapKind(id), overlapOf(end)
		}
		changes = append(changes, c)
	}
	return changes
}

// overlapOf returns for how long two nodes ran an id, in whole seconds and at least one.
func overlapOf(end highlander.LeaseEnd) time.Duration {
	return max(end.Time.Sub(end.OverlapSince).Round(time.Second), time.Second)
}

// Item is one line in the list of recent events.
type Item struct {
	Time  time.Time `json:"time"`
	Text  string    `json:"text"`
	Bad   bool      `json:"bad,omitempty"` // the ids were left with no holder or two, runs failed, or ticks did not run
	Count int       `json:"count"`         // how many ids the line is about

	runError string // of a failed run; Text ends with it
}

// WithoutError returns the line without the error of a failed run.
func (i Item) WithoutError() Item {
	i.Text, i.runError = strings.TrimSuffix(i.Text, ": "+i.runError), ""
	return i
}

// item returns the line of text for a change that happened to count ids.
func (c Change) item(count int) Item {
	subject, runs := c.ID, "runs"
	if count > 1 {
		subject, runs = countIDs(count), "run"
	}
	after := ""
	if c.Gap > 0 {
		after = fmt.Sprintf(" after %v", c.Gap.Round(time.Millisecond/10))
	}

	item := Item{Time: c.Time, Count: count}
	switch {
	case c.job != 0:
		item.Text = c.describeJobEvent(subject)
		item.Bad = slices.Contains([]jobEvent{jobFailed, jobFailedAgain, jobSkipped, jobMissed}, c.job)
		if c.job == jobFailed || c.job == jobFailedAgain {
			item.runError = c.Cause
		}
	case c.Finished:
		item.Text = fmt.Sprintf("%s finished on %s", subject, c.From)
	case c.Twice == HeldTwice:
		item.Text = fmt.Sprintf("both %s and %s held %s for %v; %[1]s has stopped", c.From, c.To, subject, c.Overlap)
		item.Bad = true
	case c.Twice == RanTwice:
		item.Text = fmt.Sprintf("%s ran on both %s and %s for %v; %[2]s has stopped", subject, c.From, c.To, c.Overlap)
		item.Bad = true
	case c.Beside != "":
		item.Text = fmt.Sprintf("%s %s on %s and %s at once", subject, runs, c.To, c.Beside)
		item.Bad = true
	case c.To == "":
		item.Text = fmt.Sprintf("%s %s nowhere: %s", subject, runs, c.Cause)
		item.Bad = true
	case c.From == "":
		item.Text = fmt.Sprintf("%s %s on %s", subject, runs, c.To)
	case c.fromIneligible && c.toIneligible:
		item.Text = fmt.Sprintf("%s did not start on %s: %s", subject, c.From, c.Cause)
	case c.toIneligible:
		item.Text = fmt.Sprintf("%s left %s: %s", subject, c.From, c.Cause)
	case c.fromIneligible:
		item.Text = fmt.Sprintf("%s went to %s%s: %s", subject, c.To, after, c.Cause)
	case c.From == c.To:
		item.Text = fmt.Sprintf("%s returned to %s%s: %s", subject, c.To, after, c.Cause)
	default:
		item.Text = fmt.Sprintf("%s moved from %s to %s%s: %s", subject, c.From, c.To, after, c.Cause)
	}
	return item
}

// News is the list of recent events that "highlander status" and the web page show. It keeps the latest maxNews
// events. The zero value is an empty list.
type News struct {
	events []*event // the oldest first
}

// event is a group of changes that have the same Details, and happened to different ids at about the same time.
type event struct {
	first Change
	ids   map[string]timing
}

// timing has the times of one id's change of holder. They are kept for each id, because they differ among the
// changes that are merged into one event.
type timing struct {
	time         time.Time
	gap, overlap time.Duration
}

// Add adds changes to the list. It sorts the given slice in place.
func (n *News) Add(changes []Change) {
	slices.SortStableFunc(changes, func(a, b Change) int { return a.Time.Compare(b.Time) })
	for _, c := range changes {
		n.eventFor(c).ids[c.ID] = timing{c.Time, c.Gap, c.Overlap}
	}
}

// Remove removes the change that was created for the given end of a lease, so that a corrected change can be
// added.
func (n *News) Remove(id string, end highlander.LeaseEnd) {
	n.events = slices.DeleteFunc(n.events, func(e *event) bool {
		if t, found := e.ids[id]; found && e.first.From == end.Node && t.time.Equal(end.Time) {
			delete(e.ids, id)
		}
		return len(e.ids) == 0
	})
}

// eventFor returns the event (a group of similar changes) into which c is to be merged. It creates the event if
// none fits.
func (n *News) eventFor(c Change) *event {
	for _, e := range slices.Backward(n.events) {
		// Do not merge c into an event that is older than the id's previous change, so that the changes of one
		// id stay in order.
		if _, found := e.ids[c.ID]; found {
			break
		}
		if e.first.Details == c.Details && c.Time.Sub(e.first.Time).Abs() <= groupWindow {
			return e
		}
	}

	if len(n.events) == maxNews {
		n.events = slices.Delete(n.events, 0, 1)
	}
	e := &event{first: c, ids: map[string]timing{}}
	n.events = append(n.events, e)
	return e
}

// Items returns the lines of the list, the latest first. The result is never nil.
func (n *News) Items() []Item {
	items := []Item{}
	for _, e := range slices.Backward(n.events) {
		if len(e.ids) > maxNamed {
			items = append(items, e.first.item(len(e.ids)))
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(e.ids)) {
			t := e.ids[id]
			items = append(items, Change{ID: id, Time: t.time, Gap: t.gap, Overlap: t.overlap, Details: e.first.Details}.item(1))
		}
	}
	return latestItems(items)
}

// News returns the recent events of the cluster.
func (a Assessment) News() []Item {
	isInSet := func(id highlander.IDStatus) bool { return a.SetOf(id.ID) != "" }
	return NewsOf(slices.DeleteFunc(slices.Clone(a.IDs), isInSet), a.setEvents...)
}

// NewsOf returns the recent events of ids, from their histories of holders and from the results of jobs. ofOtherJobs
// are further [JobChanges].
func NewsOf(ids []highlander.IDStatus, ofOtherJobs ...Change) []Item {
	var changes []Change
	ofJobs := slices.Clone(ofOtherJobs)
	for _, id := range ids {
		changes = append(changes, Changes(id, nil)...)
		if job, err := cron.DecodeStatus(id.Checkpoint); err == nil {
			ofJobs = append(ofJobs, JobChanges(id.ID, job, id.Failure)...)
		}
	}
	var news News
	news.Add(changes)
	return WithJobChanges(news.Items(), ofJobs)
}

package problems

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"highlander"
	"highlander/cron"
)

const (
	maxNews     = 50
	groupWindow = 30 * time.Second // like changes that are further apart are separate events
)

// Change is a change of the holder of one id, or an event of a job: see [JobChanges].
type Change struct {
	ID   string
	Time time.Time
	Gap  time.Duration // for how long the id had no holder; zero if unknown

	Overlap time.Duration // with Twice, for how long
	Details
}

// Details is what the changes of one event have in common.
type Details struct {
	From     string // the node that lost the id, if any
	To       string // the node that holds it then, if any
	Beside   string // a second node that holds it at the same time
	Cause    string // why From lost it
	Finished bool   // the child was done on From
	Twice    Kind   // RanTwice or HeldTwice if To had it, too, until From lost it

	// A node that gave up its lease for a failed eligibility check may never have run the id, so the
	// news do not say that the id moved from it or to it.
	fromIneligible, toIneligible bool

	job jobEvent // if it is set, From and Cause are those of a failed run
}

// Changes returns the changes in the history of an id, the oldest first, except for the known
// ends of leases.
func Changes(id highlander.IDStatus, known []highlander.LeaseEnd) []Change {
	var changes []Change
	for i, end := range slices.Backward(id.History) {
		if slices.ContainsFunc(known, func(k highlander.LeaseEnd) bool { return k.Node == end.Node && k.Time.Equal(end.Time) }) {
			continue
		}

		c := Change{ID: id.ID, Time: end.Time, Details: Details{From: end.Node, Cause: Cause(end)}}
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

// Item is a line of news.
type Item struct {
	Time  time.Time `json:"time"`
	Text  string    `json:"text"`
	Bad   bool      `json:"bad,omitempty"` // the ids ran nowhere or twice afterwards, their runs failed, or they lost ticks
	Count int       `json:"count"`         // of ids
}

// item describes the change as one that happened to count ids.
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

// News keeps the latest events. The zero value is empty.
type News struct {
	events []*event // the oldest first
}

// event is like changes of different ids at about the same time.
type event struct {
	first Change
	ids   map[string]timing
}

// timing is what the changes of an event do not have in common.
type timing struct {
	time         time.Time
	gap, overlap time.Duration
}

// Add adds changes. It sorts the slice.
func (n *News) Add(changes []Change) {
	slices.SortStableFunc(changes, func(a, b Change) int { return a.Time.Compare(b.Time) })
	for _, c := range changes {
		n.eventFor(c).ids[c.ID] = timing{c.Time, c.Gap, c.Overlap}
	}
}

// Remove removes the change that tells of the end of a lease, so that a corrected one can be added.
func (n *News) Remove(id string, end highlander.LeaseEnd) {
	n.events = slices.DeleteFunc(n.events, func(e *event) bool {
		if t, found := e.ids[id]; found && e.first.From == end.Node && t.time.Equal(end.Time) {
			delete(e.ids, id)
		}
		return len(e.ids) == 0
	})
}

// eventFor returns the event that a change belongs to, which may be a new one.
func (n *News) eventFor(c Change) *event {
	for _, e := range slices.Backward(n.events) {
		// A change never joins an event that is older than the id's previous change.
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

// Items returns the news, the latest first. The result is not nil.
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

// NewsOf returns the news in the histories of ids, and in the results of jobs.
func NewsOf(ids []highlander.IDStatus) []Item {
	var changes, ofJobs []Change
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

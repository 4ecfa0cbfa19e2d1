package ui

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/digest"
)

const remembered = 10 * time.Minute // how far the spans go back

// message is the answer of /api/state: what a cluster looks like, and has looked like for a while.
type message struct {
	Title    string           `json:"title"`
	Time     time.Time        `json:"time"`            // of the server
	Error    string           `json:"error,omitempty"` // why the cluster cannot be asked
	Moves    bool             `json:"moves"`           // ids can be moved
	Problems []digest.Problem `json:"problems"`        // the most urgent first
	Nodes    []Node           `json:"nodes"`
	IDs      []*row           `json:"ids"`
	News     []digest.Item    `json:"news"` // the latest first

	known bool // the cluster has answered before
	news  digest.News

	// remembers is set once the cluster has listed the end of a lease. An embedded cluster whose
	// coordinator is of the first release lists only holders, so an id that leaves its list has
	// not been forgotten.
	remembers bool
}

// row is an id and who has run it.
type row struct {
	ID    string `json:"id"`
	Meta  string `json:"meta,omitempty"`
	Next  string `json:"next,omitempty"`
	Spans []span `json:"spans"` // what the page has seen, the earliest first

	// The rest comes from View.IDs.
	State        highlander.IDState    `json:"state,omitempty"`
	Problem      digest.Kind           `json:"problem,omitempty"`
	Failures     int                   `json:"failures,omitempty"`
	Priority     int64                 `json:"priority,omitempty"`
	NextPriority int64                 `json:"next_priority,omitempty"`
	History      []highlander.LeaseEnd `json:"history,omitempty"`
	Job          *cron.Status          `json:"job,omitempty"`
	JobError     string                `json:"job_error,omitempty"` // why the state of a job cannot be read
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

// take updates the message from a view.
func (m *message) take(now time.Time, v View) {
	m.Error = ""
	m.Nodes = append([]Node{}, v.Nodes...)
	assessment := digest.Assess(v.IDs, now)
	m.Problems = assessment.Problems

	holders := map[string][]highlander.Holder{}
	for _, holder := range v.Holders {
		holders[holder.ID] = append(holders[holder.ID], holder)
	}
	statuses := map[string]highlander.IDStatus{}
	for _, status := range v.IDs {
		statuses[status.ID] = status
		m.remembers = m.remembers || len(status.History) > 0
	}
	m.addRows(v)

	var changes []digest.Change
	for _, r := range m.IDs {
		status, listed := statuses[r.ID]
		if m.remembers && r.State != "" && !listed && len(holders[r.ID]) == 0 { // it was forgotten
			*r = row{}
			continue
		}

		moved := r.follow(now, holders[r.ID])
		recorded := digest.Changes(status, r.History)
		problem, _ := assessment.ProblemOf(r.ID)
		r.setStatus(status, problem.Kind)
		// The cluster's record is preferred: it has the reasons, and what happened between two
		// looks. It cannot tell of two holders.
		switch {
		case len(recorded) > 0 && len(holders[r.ID]) <= 1:
			changes = append(changes, recorded...)
		case moved && m.known:
			changes = append(changes, m.observedChange(now, r, v.Gaps[r.ID]))
		}
		r.dropOldSpans(now)
	}

	m.IDs = slices.DeleteFunc(m.IDs, func(r *row) bool { return len(r.Spans) == 0 && r.State == "" })
	m.news.Add(changes)
	m.News = m.news.Items()
	m.known = true
}

// addRows adds a row for each id of the view that has none.
func (m *message) addRows(v View) {
	known := map[string]bool{}
	for _, r := range m.IDs {
		known[r.ID] = true
	}
	add := func(id string) {
		if !known[id] {
			known[id] = true
			m.IDs = append(m.IDs, &row{ID: id, Spans: []span{}})
		}
	}
	for _, holder := range v.Holders {
		add(holder.ID)
	}
	for _, status := range v.IDs {
		add(status.ID)
	}
	slices.SortFunc(m.IDs, func(a, b *row) int { return cmp.Compare(a.ID, b.ID) })
}

// setStatus takes over what the cluster knows of the id; the zero value if it knows nothing.
func (r *row) setStatus(status highlander.IDStatus, problem digest.Kind) {
	r.State = status.State
	r.Failures = status.Failures
	r.Priority = status.Priority
	r.NextPriority = status.NextPriority
	r.History = status.History
	r.Problem = problem

	r.Job, r.JobError = nil, ""
	switch job, err := cron.DecodeStatus(status.Checkpoint); {
	case err == nil:
		r.Job = &job
	case !errors.Is(err, cron.ErrNotJob):
		r.JobError = err.Error()
	}
}

// follow takes over who holds the id now, and returns whether that has changed.
func (r *row) follow(now time.Time, holders []highlander.Holder) (moved bool) {
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Until.IsZero() && !slices.ContainsFunc(holders, s.isOf) {
			s.Until, moved = now, true
		}
	}

	r.Next = ""
	for _, h := range holders {
		r.Next, r.Meta = cmp.Or(h.Next, r.Next), h.Meta
		current := span{Node: h.Node, Token: h.Token, TokenString: strconv.FormatUint(h.Token, 10), From: h.Since}
		if i := slices.IndexFunc(r.Spans, func(s span) bool { return s.isOf(h) }); i >= 0 {
			moved = moved || !r.Spans[i].Until.IsZero() // it was out of sight, and has the same lease
			r.Spans[i] = current
			continue
		}
		if ended := slices.IndexFunc(r.Spans, func(s span) bool { return s.Until.After(h.Since) }); ended >= 0 && len(holders) == 1 {
			r.Spans[ended].Until = h.Since // it ended between two looks
		}
		r.Spans, moved = append(r.Spans, current), true
	}
	return moved
}

func (r *row) dropOldSpans(now time.Time) {
	r.Spans = slices.DeleteFunc(r.Spans, func(s span) bool { return !s.Until.IsZero() && now.Sub(s.Until) > remembered })
}

// running returns the spans that have not ended.
func (r *row) running() []span {
	return slices.DeleteFunc(slices.Clone(r.Spans), func(s span) bool { return !s.Until.IsZero() })
}

// observedChange describes a change of holder from the spans of an id.
func (m *message) observedChange(now time.Time, r *row, gap time.Duration) digest.Change {
	c := digest.Change{ID: r.ID, Time: now}
	running, latest := r.running(), r.Spans[len(r.Spans)-1]
	switch len(running) {
	case 0:
		c.From = latest.Node
		c.Cause = m.cause(r, latest.Node)
		c.Finished = r.State == highlander.IDFinished
	case 1:
		c.To = running[0].Node
		if len(r.Spans) == 1 || !latest.Until.IsZero() {
			break
		}
		before := slices.MaxFunc(r.Spans[:len(r.Spans)-1], func(a, b span) int { return a.Until.Compare(b.Until) })
		if !before.Until.After(latest.From) && before.Node != latest.Node { // else two ran at once, and one has ended
			c.From = before.Node
			c.Cause = m.cause(r, before.Node)
			c.Gap = gap
		}
	default: // a netsplit, or a frozen holder that woke
		c.To = running[0].Node
		c.Beside = running[1].Node
	}
	return c
}

// cause says why a node has lost an id.
func (m *message) cause(r *row, node string) string {
	if len(r.History) > 0 && r.History[0].Node == node {
		return digest.Cause(r.History[0])
	}
	i := slices.IndexFunc(m.Nodes, func(n Node) bool { return n.Node == node })
	if i < 0 {
		return node + " is gone"
	}
	return node + " " + cmp.Or(m.Nodes[i].State, "released it")
}

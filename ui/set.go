package ui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// A set may have thousands of jobs, whose rows would make each answer tens of megabytes long. So the page keeps no
// rows for them, and makes the few that a request needs.

// maxSetRows is how many jobs of each set an answer has, and how many more a search finds.
const maxSetRows = 50

// takeSetJobs removes the jobs of sets from sightings, and returns them sorted by id.
func takeSetJobs(sightings map[string]sighting) (jobs []sighting) {
	sets := map[string]bool{}
	for id, s := range sightings {
		if cronline.IsSet(s.status.Checkpoint) {
			sets[id] = true
		}
	}
	if len(sets) == 0 {
		return nil
	}

	for id, s := range sightings {
		if sets[cronline.OriginOf(s.status.Checkpoint).Crontab] {
			jobs = append(jobs, s)
			delete(sightings, id)
		}
	}
	slices.SortFunc(jobs, func(a, b sighting) int { return cmp.Compare(a.status.ID, b.status.ID) })
	return jobs
}

// withSetJobs returns m with rows for some jobs of each set: the first, of which those with problems come first; the
// first whose ids contain all words of the parameter "search"; and those that a parameter "open" names.
func (m message) withSetJobs(query url.Values) message {
	rank := func(s sighting) int {
		p, _ := m.assessment.ProblemOf(s.status.ID)
		return slices.Index([]problems.Severity{problems.Error, problems.Warning, ""}, p.Severity)
	}
	var byRank [3][]sighting
	for _, s := range m.setJobs {
		byRank[rank(s)] = append(byRank[rank(s)], s)
	}

	words, open := strings.Fields(strings.ToLower(query.Get("search"))), query["open"]
	listed, found := map[string]int{}, map[string]int{}
	m.IDs = slices.Clone(m.IDs)
	for _, s := range slices.Concat(byRank[:]...) {
		id := s.status.ID
		set := m.assessment.SetOf(id)
		isMissing := func(word string) bool { return !strings.Contains(strings.ToLower(id), word) }
		switch {
		case listed[set] < maxSetRows:
			listed[set]++
		case len(words) > 0 && found[set] < maxSetRows && !slices.ContainsFunc(words, isMissing):
			found[set]++
		case !slices.Contains(open, id):
			continue
		}
		m.IDs = append(m.IDs, m.rowOfSetJob(s))
	}
	return m
}

func (m message) rowOfSetJob(s sighting) *row {
	r := &row{ID: s.status.ID, Spans: []span{}, InSet: true}
	s.time = m.Seen
	new(message).updateRow(r, s) // as at a first look, and without news
	problem, _ := m.assessment.ProblemOf(r.ID)
	r.setProblem(problem)
	r.noteHeadline(m.worst)
	return r
}

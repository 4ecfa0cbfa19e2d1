package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"highlander"
	"highlander/internal/ops/problems"
)

// twoHolders is the one problem that [problems.Assess] cannot see: a report has one holder for each
// id, and only a source that asks both sides of a netsplit shows more.
const twoHolders problems.Kind = "two holders"

// fail records that the cluster cannot be asked.
func (m *message) fail(err error) {
	m.Error = err.Error()
	m.Severity, m.Headline = problems.Error, "The cluster does not answer."
}

// assess sets the problems of all rows, and the headline.
func (m *message) assess(sightings map[string]sighting, v View) {
	report := highlander.Report{Pause: v.Pause, Missing: v.Missing}
	for _, node := range m.Nodes {
		report.Members = append(report.Members, node.Member)
	}
	for _, r := range m.IDs {
		report.IDs = append(report.IDs, r.statusToAssess(sightings[r.ID]))
	}
	for _, job := range m.setJobs { // after their sets, as Assess requires
		report.IDs = append(report.IDs, job.status)
	}
	assessment := problems.Assess(report, m.Seen)
	m.assessment = assessment

	var doubled []problems.Problem
	for _, r := range m.IDs {
		problem, _ := assessment.ProblemOf(r.ID)
		if holders := sightings[r.ID].holders; len(holders) > 1 {
			problem = twoHoldersProblem(holders)
			doubled = append(doubled, problem)
		}
		r.setProblem(problem)
		r.Set = nil
		if summary, isSet := assessment.Set(r.ID); isSet {
			r.Set = &summary
		}
	}

	m.Severity, m.Headline, m.Problems = assessment.Severity(), assessment.Headline(), assessment.Problems
	switch {
	case len(doubled) > 0:
		m.putFirst(doubled)
	case m.Severity == problems.OK && slices.ContainsFunc(m.IDs, func(r *row) bool { return r.State == "" }):
		m.Headline = "Every id has a holder." // the source does not say whether the children fail
	}

	m.worst = assessment.Worst()
	if len(doubled) > 0 {
		m.worst = doubled[0]
	}
	for _, r := range m.IDs {
		r.noteHeadline(m.worst)
	}
}

func (r *row) setProblem(p problems.Problem) {
	r.Problem, r.Severity, r.ProblemSince = p.Kind, p.Severity, p.Since
	r.ProblemDetail, r.ProblemOutput, r.ForgetCommand = p.Detail, p.Output, p.ForgetCommand()
}

func (r *row) noteHeadline(worst problems.Problem) {
	r.InHeadline = r.Problem == worst.Kind && (r.ID == worst.Subject || worst.Count > 1)
}

// statusToAssess returns the status of the id with the holder that the page shows. For an id that
// View.IDs does not list, it is made from what the page has seen.
func (r *row) statusToAssess(s sighting) highlander.IDStatus {
	status := s.status
	status.ID, status.Holder = r.ID, highlander.Holder{}
	if len(s.holders) > 0 {
		status.Holder = s.holders[0]
		if !s.isListed() {
			// Without a report, an empty Next may only mean that the cluster does not know.
			status.Holder.Next = cmp.Or(status.Holder.Next, "unknown")
		}
	} else if g := r.openGap(); g != nil && len(status.History) == 0 {
		status.History = []highlander.LeaseEnd{{Time: g.From}}
	}
	return status
}

func twoHoldersProblem(holders []highlander.Holder) problems.Problem {
	var nodes, hosts []string
	for _, h := range holders {
		nodes = append(nodes, h.Node)
	}
	for _, node := range nodes {
		hosts = append(hosts, problems.NameAmong(node, nodes...))
	}
	latest := slices.MaxFunc(holders, func(a, b highlander.Holder) int { return a.Since.Compare(b.Since) })
	return problems.Problem{
		Kind: twoHolders, Severity: problems.Error, Subject: latest.ID, Count: 1,
		Since: latest.Since, Detail: "on " + strings.Join(hosts, " and "),
	}
}

// putFirst puts the ids with two holders before all other problems.
func (m *message) putFirst(doubled []problems.Problem) {
	which := fmt.Sprintf("%s: %s", doubled[0].Subject, twoHolders)
	if len(doubled) > 1 {
		which += fmt.Sprintf(", and %d more", len(doubled)-1)
	}

	headline := fmt.Sprintf("Work is being done twice (%s).", which)
	if m.Severity == problems.Error {
		headline += " " + m.Headline
	}
	m.Severity, m.Headline, m.Problems = problems.Error, headline, append(doubled, m.Problems...)
}

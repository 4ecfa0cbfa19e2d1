// Package statusview formats what "highlander status" and "highlander cron list" print, as tables
// and as JSON.
package statusview

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
)

// View is what status shows, and its JSON.
type View struct {
	Server      string              `json:"server,omitempty"`      // gossip has none
	Coordinator string              `json:"coordinator,omitempty"` // gossip: the node that gives out the ids
	Expect      int                 `json:"expect,omitempty"`      // gossip: how many members there should be
	Severity    problems.Severity   `json:"severity"`              // of the worst problem
	Headline    string              `json:"headline"`
	Problems    []problems.Problem  `json:"problems"`
	Pause       highlander.Pause    `json:"pause,omitzero"`
	News        []problems.Item     `json:"news"`
	Members     []Member            `json:"members"`
	Missing     []highlander.Member `json:"missing,omitempty"`
	Holders     []Holder            `json:"holders"`
	IDs         []ID                `json:"ids"` // also those without a holder
}

// Member is a node of the cluster.
type Member struct {
	highlander.Member
	IDs      int      `json:"ids"` // how many it holds
	Revision Revision `json:"revision,omitzero"`
}

// Revision is the --revision of a node.
type Revision struct {
	Name  string        `json:"name"`
	State RevisionState `json:"state"`
}

// RevisionState says whether a revision has proved itself.
type RevisionState string

// The states of a revision on one node.
const (
	RevisionPending RevisionState = "pending"
	RevisionPassed  RevisionState = "passed"
	RevisionFailed  RevisionState = "failed"
)

func revisionOf(m highlander.Member) Revision {
	switch r := hooks.ParseHint(m.Hint).Revision; {
	case r.Name == "":
		return Revision{}
	case r.HasPassed():
		return Revision{r.Name, RevisionPassed}
	case r.HasFailed():
		return Revision{r.Name, RevisionFailed}
	default:
		return Revision{r.Name, RevisionPending}
	}
}

// String returns the name, with the state unless the revision has passed.
func (r Revision) String() string {
	if r.Name == "" || r.State == RevisionPassed {
		return r.Name
	}
	return r.Name + " (" + string(r.State) + ")"
}

// Holder is the holder of an id.
type Holder struct {
	highlander.Holder
	TokenString string `json:"token_string"` // JavaScript and jq round numbers above 2^53
}

// ID is the state of one id.
type ID struct {
	highlander.IDStatus
	Holder   Holder            `json:"holder,omitzero"`
	Problem  problems.Kind     `json:"problem,omitempty"`
	Severity problems.Severity `json:"severity"`
	cronline.Source
	Set *problems.SetSummary `json:"set,omitempty"` // nil unless the id is a set

	problem problems.Problem
	origin  cronline.Origin
	isJob   bool
	inSet   bool
}

// New returns the view of a report. The caller sets Server, or Coordinator and Expect.
func New(report highlander.Report, now time.Time) View {
	assessment := problems.Assess(report, now)
	v := View{
		Severity: assessment.Severity(),
		Headline: assessment.Headline(),
		Problems: assessment.Problems,
		Pause:    report.Pause,
		Missing:  report.Missing,
		News:     assessment.News(),
		// An empty list is not null.
		Members: []Member{}, Holders: []Holder{}, IDs: []ID{},
	}

	held := map[string]int{}
	for _, status := range assessment.IDs {
		id := newID(status, assessment)
		v.IDs = append(v.IDs, id)
		if id.Holder.Node != "" {
			v.Holders = append(v.Holders, id.Holder)
			held[id.Holder.Node]++
		}
	}
	for _, m := range report.Members {
		v.Members = append(v.Members, Member{Member: m, IDs: held[m.Node], Revision: revisionOf(m)})
	}
	return v
}

// Find returns the view of one id, if the cluster lists it.
func (v View) Find(id string) (ID, bool) {
	i := slices.IndexFunc(v.IDs, func(listed ID) bool { return listed.ID == id })
	if i < 0 {
		return ID{}, false
	}
	return v.IDs[i], true
}

// WithJobs returns the view of an id in which a crontab or set has the problem of a job
// whose work is not being done, if it has no such problem itself.
func (v View) WithJobs(id ID) ID {
	if !engine.IsCrontab(id.Checkpoint) || id.Severity == problems.Error {
		return id
	}
	for _, job := range v.IDs {
		if strings.HasPrefix(job.ID, engine.JobID(id.ID, "")) && job.Severity == problems.Error {
			id.Problem, id.Severity, id.problem = job.Problem, job.Severity, job.problem
			break
		}
	}
	return id
}

func newID(status highlander.IDStatus, assessment problems.Assessment) ID {
	problem, _ := assessment.ProblemOf(status.ID)
	id := ID{IDStatus: status, Problem: problem.Kind, Severity: cmp.Or(problem.Severity, problems.OK), problem: problem}
	if summary, isSet := assessment.Set(status.ID); isSet {
		id.Set = &summary
	}
	if set := assessment.SetOf(status.ID); set != "" {
		id.origin.Crontab, id.isJob, id.inSet = set, true, true
	} else {
		_, err := cron.DecodeStatus(status.Checkpoint)
		id.origin, id.isJob = cronline.OriginOf(status.Checkpoint), !errors.Is(err, cron.ErrNotJob)
		id.Source = id.origin.Source
	}
	if status.Holder.Node != "" {
		id.Holder = Holder{Holder: status.Holder, TokenString: strconv.FormatUint(status.Holder.Token, 10)}
	}
	return id
}

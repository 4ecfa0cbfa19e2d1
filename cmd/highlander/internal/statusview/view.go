// Package statusview formats what "highlander status" prints, as tables and as JSON.
package statusview

import (
	"strconv"

	"highlander"
	"highlander/internal/digest"
)

// View is what status shows, and its JSON.
type View struct {
	Server      string           `json:"server,omitempty"`      // gossip has none
	Coordinator string           `json:"coordinator,omitempty"` // gossip: the node that gives out the ids
	Expect      int              `json:"expect,omitempty"`      // gossip: how many members there should be
	Problems    []digest.Problem `json:"problems"`
	News        []digest.Item    `json:"news"`
	Members     []Member         `json:"members"`
	Holders     []Holder         `json:"holders"`
	IDs         []ID             `json:"ids"` // also those without a holder
}

// Member is a node of the cluster.
type Member struct {
	highlander.Member
	IDs int `json:"ids"` // how many it holds
}

// Holder is the holder of an id.
type Holder struct {
	highlander.Holder
	TokenString string `json:"token_string"` // JavaScript and jq round numbers above 2^53
}

// ID is the state of one id.
type ID struct {
	highlander.IDStatus
	Holder  Holder      `json:"holder,omitzero"`
	Problem digest.Kind `json:"problem,omitempty"`
}

// New returns the view of a report. The caller sets Server, or Coordinator and Expect.
func New(report highlander.Report) View {
	report.IDs = digest.WithStandbys(report.IDs)
	v := View{
		Problems: digest.Problems(report.IDs),
		News:     digest.NewsOf(report.IDs),
		// An empty list is not null.
		Members: []Member{}, Holders: []Holder{}, IDs: []ID{},
	}

	held := map[string]int{}
	for _, status := range report.IDs {
		id := NewID(status)
		v.IDs = append(v.IDs, id)
		if id.Holder.Node != "" {
			v.Holders = append(v.Holders, id.Holder)
			held[id.Holder.Node]++
		}
	}
	for _, m := range report.Members {
		v.Members = append(v.Members, Member{Member: m, IDs: held[m.Node]})
	}
	return v
}

// NewID returns the view of one id.
func NewID(status highlander.IDStatus) ID {
	problem, _ := digest.ProblemOf(status)
	id := ID{IDStatus: status, Problem: problem.Kind}
	if status.Holder.Node != "" {
		id.Holder = Holder{Holder: status.Holder, TokenString: strconv.FormatUint(status.Holder.Token, 10)}
	}
	return id
}

package main

import (
	"encoding/json"
	"strconv"

	"highlander"
	"highlander/internal/digest"
)

// view is what status shows, and its JSON.
type view struct {
	Server      string           `json:"server,omitempty"`      // gossip has none
	Coordinator string           `json:"coordinator,omitempty"` // gossip: the node that gives out the ids
	Expect      int              `json:"expect,omitempty"`      // gossip: how many members there should be
	Problems    []digest.Problem `json:"problems"`
	News        []digest.Item    `json:"news"`
	Members     []memberView     `json:"members"`
	Holders     []holderView     `json:"holders"`
	IDs         []idView         `json:"ids"` // also those without a holder
}

type memberView struct {
	highlander.Member
	IDs int `json:"ids"` // how many it holds
}

type holderView struct {
	highlander.Holder
	TokenString string `json:"token_string"` // JavaScript and jq round numbers above 2^53
}

type idView struct {
	highlander.IDStatus
	Holder  holderView  `json:"holder,omitzero"`
	Problem digest.Kind `json:"problem,omitempty"`
}

func newView(report highlander.Report) view {
	v := view{
		Problems: digest.Problems(report.IDs),
		News:     digest.NewsOf(report.IDs),
		// An empty list is not null.
		Members: []memberView{}, Holders: []holderView{}, IDs: []idView{},
	}

	held := map[string]int{}
	for _, status := range report.IDs {
		id := newIDView(status)
		v.IDs = append(v.IDs, id)
		if id.Holder.Node != "" {
			v.Holders = append(v.Holders, id.Holder)
			held[id.Holder.Node]++
		}
	}
	for _, m := range report.Members {
		v.Members = append(v.Members, memberView{Member: m, IDs: held[m.Node]})
	}
	return v
}

func newIDView(status highlander.IDStatus) idView {
	problem, _ := digest.ProblemOf(status)
	id := idView{IDStatus: status, Problem: problem.Kind}
	if status.Holder.Node != "" {
		id.Holder = holderView{Holder: status.Holder, TokenString: strconv.FormatUint(status.Holder.Token, 10)}
	}
	return id
}

func jsonLine(value any) (string, error) {
	text, err := json.Marshal(value)
	return string(text) + "\n", err
}

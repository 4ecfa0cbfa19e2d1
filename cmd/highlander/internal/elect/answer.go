package elect

import (
	"encoding/json"
	"net/http"
	"strconv"

	"highlander"
)

// Answer is the body of the response to GET /leader.
type Answer struct {
	ID     string `json:"id"`
	Leader bool   `json:"leader"`
	Node   string `json:"node"`   // this node; empty before it has joined
	Holder string `json:"holder"` // the node that has the lease; empty if there is none, or it is unknown

	// Token is a string because JavaScript and jq would round it. A no has none: a program that
	// wrote with the token of its successor would pass the fence.
	Token string `json:"token"`

	ValidMS int64 `json:"valid_ms"` // how long a yes holds, from when the request was sent
}

// Handler returns the handler that answers the question. It calls status only for a no.
func (e *Elector) Handler(status func() highlander.Status) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(e.answer(status)) // fails only if the client has gone
	})
}

func (e *Elector) answer(status func() highlander.Status) Answer {
	lease, valid := e.promise()
	if valid == 0 {
		s := status()
		return Answer{ID: s.ID, Node: s.Node, Holder: s.Holder.Node}
	}

	return Answer{
		ID:      lease.ID,
		Leader:  true,
		Node:    lease.Node,
		Holder:  lease.Node,
		Token:   strconv.FormatUint(lease.Token(), 10),
		ValidMS: valid.Milliseconds(),
	}
}

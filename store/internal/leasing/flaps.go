package leasing

import (
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// flaps counts how often this node's host has died shortly before the current session began. Counting
// parses the histories of all ids, so it happens once in a session, when a move first depends on it.
type flaps struct {
	host  string
	ttl   time.Duration
	since time.Time // when the session began

	isCounted bool
	deaths    int
}

func (f *flaps) reset(since time.Time) { f.since, f.isCounted = since, false }

func (f *flaps) count(ids idTable) int {
	if f.isCounted {
		return f.deaths
	}

	var times []int64
	parsed := map[history]bool{} // ids that have moved together have the same history
	for _, id := range ids {
		if !strings.Contains(string(id.History), string(highlander.ReasonDied)) || parsed[id.History] {
			continue
		}
		parsed[id.History] = true
		successor := ""
		if id.holder != nil {
			successor = id.holder.Node
		}
		for _, end := range id.History.ends() {
			isDeathHere := end.Reason == highlander.ReasonDied && nodename.Host(end.Node) == f.host
			causedMove := end.Node != successor // a node may lose a lease and get it back
			isRecent := f.since.Sub(end.Time) < placement.FlapMemory
			if isDeathHere && causedMove && isRecent {
				times = append(times, end.Time.UnixNano())
			}
			successor = end.Node
		}
	}
	f.deaths, f.isCounted = placement.CountDeaths(times, MaxRenewInterval(f.ttl)), true
	return f.deaths
}

package leasing

import (
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// flaps counts how often nodes on this host died shortly before the current session began. Spreading waits
// longer before it moves ids to a host that keeps crashing. Counting parses the histories of all ids, so it
// is done at most once per session, and only when spreading needs the count.
type flaps struct {
	host  string
	ttl   time.Duration
	since time.Time // when this node's current session began

	isCounted bool
	deaths    int
}

func (f *flaps) reset(since time.Time) { f.since, f.isCounted = since, false }

func (f *flaps) count(ids idTable) int {
	if f.isCounted {
		return f.deaths
	}

	var times []int64
	parsed := map[history]bool{} // skips duplicates: ids that moved together have identical histories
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
			causedMove := end.Node != successor // false if the same node also got the next lease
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

package problems

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// deployTime is how long two kinds of work may share an id, as they do in a rolling deploy from one to the other.
const deployTime = 10 * time.Minute

// Work is the kind of work that a node of the highlander command does under its id. Nodes of different
// releases compare the values, so they must never change.
type Work string

// The kinds of work.
const (
	Worker    Work = "serve"
	Command   Work = "run"
	Election  Work = "elect"
	SingleJob Work = "cron-job"
	Crontab   Work = "crontab"
)

// Publish tells the cluster that the node c does this kind of work under the id. On a server it makes the node
// a member, so call it just before the node asks for the lease: the hint is then in the node's first write.
func (w Work) Publish(c highlander.Cluster, id string) { hooks.NodeOf(c).NewHintPart()(w.hint(id)) }

func (w Work) hint(id string) hooks.Hint {
	return hooks.Hint("work=" + string(w) + "&for=" + sumOf(id))
}

// sumOf stands for an id, which may not fit into a hint.
func sumOf(id string) string {
	sum := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%x", sum[:8])
}

// nodesByWork has the responding nodes that publish their work, by the sumOf their id and by kind. It has
// only the ids with several kinds.
type nodesByWork map[string]map[Work][]highlander.Member

func nodesByWorkIn(members []highlander.Member) nodesByWork {
	all := nodesByWork{}
	for _, m := range members {
		values, _ := url.ParseQuery(m.Hint) // on an error, values still has the valid pairs
		work, sum := Work(values.Get("work")), values.Get("for")
		if work == "" || !m.SilentSince.IsZero() {
			continue
		}
		if all[sum] == nil {
			all[sum] = map[Work][]highlander.Member{}
		}
		all[sum][work] = append(all[sum][work], m)
	}
	maps.DeleteFunc(all, func(_ string, kinds map[Work][]highlander.Member) bool { return len(kinds) < 2 })
	return all
}

// problemOf returns an error if two nodes with different kinds of work for the id have both been members for
// deployTime, and otherwise the zero value.
func (all nodesByWork) problemOf(id string, now time.Time) Problem {
	if len(all) == 0 { // spares hashing every id
		return Problem{}
	}
	kinds := all[sumOf(id)]
	if kinds == nil {
		return Problem{}
	}

	var starts []time.Time // of the oldest node of each kind
	var texts []string
	for _, work := range slices.Sorted(maps.Keys(kinds)) {
		start, nodes := now, []string{}
		for _, m := range kinds[work] {
			nodes = append(nodes, m.Node)
			if m.Since.Before(start) {
				start = m.Since
			}
		}
		starts, texts = append(starts, start), append(texts, fmt.Sprintf("%s (%s)", work, listHosts(nodes)))
	}

	slices.SortFunc(starts, time.Time.Compare)
	since := starts[1]
	if now.Sub(since) < deployTime {
		return Problem{}
	}
	return Problem{Kind: SharedID, Since: since, Detail: "by " + strings.Join(texts, " and ") + "; only one runs, so give each its own --id"}
}

package story

import (
	"math/rand/v2"
	"slices"

	"highlander/internal/hooks"
)

// maxCrowdReplicas is maxReplicas for a crowd.
const maxCrowdReplicas = 7

// crowdHosts has a host for each replica of a crowd. Drawn options and faults name only the first hosts.
var crowdHosts = slices.Concat(hosts, []Host{"e", "f", "g"})

// DrawCrowd returns the story of a seed on a server whose standbys rest. These stories have their own
// seeds, because they cost more than those of [Draw].
func DrawCrowd(seed uint64) Story {
	d := dice{rand.New(rand.NewPCG(seed, 2))}
	c := d.server(oneOf(d, Notifying, Notifying, Polling))
	c.CrowdSize = oneOf[hooks.CrowdSize](d, 2, 3)
	s := d.story(c)
	d.finish(&s)
	s.Program.CallsFail = s.Program.Messages && seed%2 == 0
	return s
}

// crowd adds replicas until there are more than size. Some crowds are so small that they end when one
// replica leaves.
func (d dice) crowd(replicas []Replica, size hooks.CrowdSize) []Replica {
	for count := int(size) + oneOf(d, 1, 2, 2, 3); len(replicas) < count; {
		replicas = append(replicas, Replica{crowdHosts[len(replicas)], oldVersion})
	}
	return replicas
}

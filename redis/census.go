package redis

import (
	"slices"
	"strconv"
	"time"
)

// census counts the servers that could take part in a fail-over, according to a Sentinel.
//
// Sentinels never forget a server, so their lists grow with each pod that returns at a new address. Their flag
// s_down cannot tell those entries from live servers, because a netsplit sets it too. So a server counts as gone
// only if it was already silent long before the Sentinel lost contact with most of its peers, or long before now
// if it still has that contact. A node that starts during a netsplit thus gets the same numbers as an older node.
type census struct {
	sentinels int // that are not gone, including the informant

	// replicas is 0 if none may be promoted. Otherwise it counts those that are not gone, and is at least 1.
	// That includes replicas with priority 0: the primary only reports how many replicas it has, and such a
	// replica must not stand in for one that can be promoted.
	replicas int

	gone []string // the names of the replicas that are gone, sorted

	isCutOff bool // the informant is not in contact with most Sentinels
}

// goneFactor times down-after-milliseconds is the longest time for which a replica may have been without its
// primary, and still be promoted. Sentinel has the same constant.
const goneFactor = 10

// entry is a server in a reply to SENTINEL MASTER, SENTINELS or REPLICAS.
type entry = map[string]string

// takeCensus counts the entries of a Sentinel. A replica that is not in the list counts: the login may lack the
// right to the list, and the list omits replicas with replica-announced no.
//
// A Sentinel's timers start again after its restart and after a fail-over. So a replica that was gone in the
// previous census stays gone until the Sentinel has reached it.
func takeCensus(previous census, master entry, peers, replicas []entry) census {
	silence := func(e entry) time.Duration { return milliseconds(e["last-ok-ping-reply"]) }
	silences := []time.Duration{0} // of the informant
	for _, peer := range peers {
		silences = append(silences, silence(peer))
	}
	slices.Sort(silences)
	sinceContact := silences[len(peers)/2] // with at least half of the Sentinels
	goneAfter := sinceContact + goneFactor*milliseconds(master["down-after-milliseconds"])

	// A short silence alone is no proof of contact, because a Sentinel counts it from its own start.
	answering := 0
	for _, peer := range peers {
		if peer["last-ping-sent"] == "0" && silence(peer) <= maxReplicaLag { // no ping is unanswered
			answering++
		}
	}
	c := census{isCutOff: answering == 0 || 2*answering < len(peers)}
	for _, s := range silences {
		if s <= goneAfter {
			c.sentinels++
		}
	}

	known, _ := strconv.Atoi(master["num-slaves"])
	promotable := known
	for _, replica := range replicas {
		isStillGone := replica["runid"] == "" && slices.Contains(previous.gone, replica["name"])
		if isStillGone || silence(replica) > goneAfter {
			c.gone = append(c.gone, replica["name"])
		}
		if replica["slave-priority"] == "0" {
			promotable--
		}
	}
	slices.Sort(c.gone)
	if promotable > 0 {
		c.replicas = max(1, known-len(c.gone))
	}
	return c
}

// union returns the higher of each count, because a Sentinel may not have discovered all servers yet.
func (c census) union(other census) census {
	gone := slices.Concat(c.gone, other.gone)
	slices.Sort(gone)
	return census{max(c.sentinels, other.sentinels), max(c.replicas, other.replicas), slices.Compact(gone), c.isCutOff || other.isCutOff}
}

func (c census) equal(other census) bool {
	return c.sentinels == other.sentinels && c.replicas == other.replicas && c.isCutOff == other.isCutOff && slices.Equal(c.gone, other.gone)
}

// milliseconds parses a number of milliseconds, or returns 0.
func milliseconds(number string) time.Duration {
	d, _ := time.ParseDuration(number + "ms")
	return d
}

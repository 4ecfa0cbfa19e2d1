package redis

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

// answerGrace is how long a search waits for the other hosts once it has enough answers.
// Tests change it.
var answerGrace = 200 * time.Millisecond

// survey is the result of a search.
type survey struct {
	location            // the vote that has won; zero if there is none
	votes    []location // one for each server that has answered
	known    []string   // the hosts that have answered or were announced
	voters   int        // how many Sentinels there are, as far as this node knows
	refusals int        // how many hosts have answered with an error
	servers  census     // of all votes, or of an earlier search if these know too little
}

// search asks all known hosts at once, and returns the primary that most of them name: one that
// was cut off or has just restarted may still name the old one.
func (l *locator) search(ctx context.Context, kind searchKind) (survey, error) {
	type answer struct {
		location
		err error
	}
	answers := make(chan answer)
	asking, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()

	// A silent primary of a Redis Cluster is not asked, because the subscription logs in there.
	var leftOut string
	if l.last.mode == clusterMode && l.primary.Load().silent.Load() {
		leftOut = l.last.primary
	}

	var asked []string
	ask := func(hosts []string) {
		for _, host := range hosts {
			if host != leftOut && !slices.Contains(asked, host) {
				asked = append(asked, host)
				running.Go(func() {
					found, err := l.ask(asking, host)
					answers <- answer{found, err}
				})
			}
		}
	}
	ask(l.hosts)
	ask(l.last.known)

	s := survey{known: l.last.known, voters: max(len(l.hosts), l.last.voters), servers: l.last.servers}
	var failure error
	var grace *time.Timer
	for received := 0; received < len(asked); received++ {
		a := <-answers
		if a.err != nil {
			if isRefusal(a.err) {
				s.refusals++
			}

			// A host that cannot be reached says less about what is wrong than one that refuses.
			if failure == nil || isNetworkError(failure) {
				failure = a.err
			}
			continue
		}

		s.add(a.location)
		if a.mode == sentinelMode {
			ask(a.peers) // the URL may name only a Sentinel that is cut off
		}
		if grace == nil && (kind == quickSearch || a.mode != sentinelMode || s.hasMajority()) {
			grace = time.AfterFunc(answerGrace, stop)
			defer grace.Stop()
		}
	}
	switch {
	case len(s.votes) > 0:
		return s, nil
	case leftOut != "":
		return l.last, nil
	}
	return s, failure
}

// add counts a vote. A Sentinel that was reached both by its name and by its address has only one.
func (s *survey) add(vote location) {
	if vote.fingerprint != "" && slices.ContainsFunc(s.votes, func(v location) bool { return v.fingerprint == vote.fingerprint }) {
		return
	}
	s.votes = append(s.votes, vote)
	s.updateMembers()

	// Each fail-over has a higher epoch than the last, but new Sentinels start again at zero.
	s.location = slices.MaxFunc(s.votes, func(a, b location) int {
		byVotes := cmp.Compare(s.votesFor(a.primary), s.votesFor(b.primary))
		if s.isMajority(a.primary) || s.isMajority(b.primary) {
			return cmp.Or(byVotes, cmp.Compare(a.epoch, b.epoch))
		}
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), byVotes)
	})
}

// updateMembers replaces known, voters and servers by what the votes announce, unless they announce
// nothing: a Sentinel that has just started knows no others yet.
func (s *survey) updateMembers() {
	var known []string
	var servers census
	voters := 0
	for _, v := range s.votes {
		servers = servers.union(v.census)
		if len(v.peers) > 0 {
			known = append(known, v.peers...)
			known = append(known, v.informant)
			voters = max(voters, 1+len(v.peers))
		}
	}
	if known != nil {
		slices.Sort(known)
		s.known, s.voters = slices.Compact(known), voters
	}
	s.voters = max(s.voters, len(s.votes))
	if known == nil && len(s.votes) < s.voters {
		servers = servers.union(s.servers)
	}
	s.servers = servers
}

func (s *survey) votesFor(primary string) (n int) {
	for _, v := range s.votes {
		if v.primary == primary {
			n++
		}
	}
	return n
}

func (s *survey) isMajority(primary string) bool { return 2*s.votesFor(primary) > s.voters }

// hasMajority reports whether most Sentinels name the chosen primary.
func (s *survey) hasMajority() bool { return s.isMajority(s.primary) }

func isNetworkError(err error) bool {
	var network net.Error
	return errors.As(err, &network)
}

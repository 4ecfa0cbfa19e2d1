package redis

import (
	"strconv"
	"testing"
	"time"
)

func TestReplicasToSee(t *testing.T) {
	const live, recent, hour, weeks = time.Duration(0), 20 * time.Second, time.Hour, 500 * time.Hour
	silent := func(times ...time.Duration) (entries []entry) {
		for _, d := range times {
			entries = append(entries, entry{"last-ok-ping-reply": strconv.FormatInt(d.Milliseconds(), 10), "last-ping-sent": "0", "slave-priority": "100"})
		}
		return entries
	}
	unreached := entry{"last-ok-ping-reply": "40", "last-ping-sent": "40"}
	backup := entry{"last-ok-ping-reply": "0", "slave-priority": "0"}

	for name, c := range map[string]struct {
		peers, replicas []entry // as the informant lists them
		unlisted        int     // replicas
		reached, want   int

		isBehindBalancer bool
	}{
		"one Sentinel restarts":                     {peers: silent(live, recent), replicas: silent(live, recent), reached: 2},
		"a netsplit":                                {peers: silent(recent, recent), replicas: silent(live, recent), reached: 1, want: 2},
		"a netsplit that has just begun":            {peers: silent(live, live), replicas: silent(live, live), reached: 1, want: 2},
		"a load balancer":                           {peers: silent(live, live), replicas: silent(live, recent), reached: 1, want: 1, isBehindBalancer: true},
		"a netsplit behind a load balancer":         {peers: silent(recent, recent), replicas: silent(live, recent), reached: 1, want: 2, isBehindBalancer: true},
		"a Sentinel that has started in a netsplit": {peers: []entry{unreached, unreached}, replicas: silent(live, live), reached: 1, want: 2, isBehindBalancer: true},
		"a long netsplit":                           {peers: silent(hour, hour), replicas: silent(live, hour), reached: 1, want: 2},
		"a long netsplit of five":                   {peers: silent(live, hour, hour, hour), replicas: silent(live, hour), reached: 2, want: 2},
		"the replica was cut off first":             {peers: silent(hour, hour), replicas: silent(live, hour+recent), reached: 1, want: 2},
		"a replica was removed weeks ago":           {peers: silent(recent, recent), replicas: silent(live, weeks), reached: 1, want: 1},
		"the only replica may have returned":        {peers: silent(recent, recent), replicas: silent(weeks), reached: 1, want: 1},
		"an unlisted replica":                       {peers: silent(recent, recent), replicas: silent(live), unlisted: 1, reached: 1, want: 2},
		"priority 0 beside another replica":         {peers: silent(recent, recent), replicas: append(silent(recent), backup), reached: 1, want: 2},
		"only priority 0":                           {peers: silent(recent, recent), replicas: []entry{backup}, reached: 1},
		"a pod restarts among former pods":          {peers: silent(live, recent, hour, weeks), replicas: silent(live, recent, hour, weeks), reached: 2, want: 1},
		"a netsplit among former pods":              {peers: silent(recent, recent, hour, weeks), replicas: silent(live, recent, hour, weeks), reached: 1, want: 2},
		"former pods outnumber the present ones":    {peers: silent(live, live, hour, 2*hour, 3*hour, weeks), replicas: silent(live, live, hour, 2*hour, 3*hour, weeks), reached: 3, want: 1},
	} {
		master := entry{"down-after-milliseconds": "5000", "num-slaves": strconv.Itoa(len(c.replicas) + c.unlisted)}
		s := survey{mode: sentinelMode, votes: make([]location, c.reached), voters: 1 + len(c.peers), servers: takeCensus(census{}, master, c.peers, c.replicas)}
		if got := s.replicasToSee(!c.isBehindBalancer); got != c.want {
			t.Errorf("%s: the primary needs %d replicas, want %d", name, got, c.want)
		}
	}
}

func TestSentinelThatHasJustStartedDoesNotLowerTheCensus(t *testing.T) {
	before := census{sentinels: 3, replicas: 2}
	s := survey{voters: 3, servers: before}
	if s.add(location{census: census{sentinels: 1, replicas: 1}}); !s.servers.equal(before) {
		t.Errorf("the census is %+v, want %+v", s.servers, before)
	}

	after := census{sentinels: 3, replicas: 1}
	if s.add(location{peers: []string{"a", "b"}, census: after}); !s.servers.equal(after) {
		t.Errorf("after the vote of an older Sentinel, the census is %+v, want %+v", s.servers, after)
	}
}

func TestReplicaStaysGoneUntilARestartedSentinelReachesIt(t *testing.T) {
	master := entry{"down-after-milliseconds": "5000", "num-slaves": "2"}
	var c census
	for _, step := range []struct {
		what, silence, runID string
		want                 int
	}{
		{"it has not been reached yet", "1000", "", 2},
		{"it has long been silent", "3600000", "old", 1},
		{"the Sentinel has restarted", "1000", "", 1},
		{"it has returned", "0", "new", 2},
	} {
		replicas := []entry{{"name": "a", "runid": "a"}, {"name": "b", "runid": step.runID, "last-ok-ping-reply": step.silence}}
		if c = takeCensus(c, master, nil, replicas); c.replicas != step.want {
			t.Errorf("%s: %d replicas count, want %d", step.what, c.replicas, step.want)
		}
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/retry"
)

const (
	// comebackClusters is how many clusters share a restart of their server. Each gives one time.
	comebackClusters = 5

	// shortRestart is how long the server is away if no lease has to run out.
	shortRestart = 3 * time.Second
)

// comebackRows returns the rows for how much longer than the server the work is away.
func comebackRows() []measurement {
	const title = "from the return of the server to the start of the child: "
	return []measurement{
		onOwnServer("back", title+"the restart has outlasted the lease", comeback{during: outlastLeases}.measure),
		onOwnServer("back", title+"`ttl=10m`, and the holder has stopped meanwhile", comeback{param: "ttl=10m", during: stopHolders}.measure),
	}
}

// comeback measures the time from the end of a server's restart to the next start of a child.
type comeback struct {
	param string // of the URL; may be empty

	// during is called while the server is away. It stops the children or waits until they have
	// stopped, and returns when the server is to start again.
	during func([]*watchedID) time.Time
}

// outlastLeases returns when the last lease has run out, and a second more for the other sessions.
func outlastLeases(ids []*watchedID) (end time.Time) {
	for _, id := range ids {
		if expiry := id.last().lease.Expires(); expiry.After(end) {
			end = expiry
		}
	}
	return end.Add(time.Second)
}

// stopHolders makes the holders give up their ids. Their nodes stay in the cluster.
func stopHolders(ids []*watchedID) time.Time {
	for _, id := range ids {
		id.last().replica.cancel()
	}
	return time.Now().Add(shortRestart)
}

func (c comeback) measure(ctx context.Context, s *server) (string, error) {
	var ids []*watchedID
	for i := range comebackClusters {
		set := newReplicaSet(ctx, &server{url: withParam(s.urlOf(fmt.Sprint("back", i)), c.param)})
		defer set.close()
		id, err := watchID(set)
		if err != nil {
			return "", err
		}
		ids = append(ids, id)
	}

	if err := s.process.Crash(); err != nil {
		return "", err
	}
	crashed := time.Now()
	// The nodes retry at intervals, so the server must not always return at the same point of one.
	retry.Sleep(ctx, time.Until(c.during(ids))+rand.N(time.Second))
	if err := errors.Join(context.Cause(ctx), s.process.Start()); err != nil {
		return "", err
	}
	back := time.Now()

	var times []time.Duration
	for _, id := range ids {
		if err := id.set.await("the child to start again", func() bool { return id.last().at.After(crashed) }); err != nil {
			return "", err
		}
		times = append(times, max(0, id.last().at.Sub(back)))
	}
	return medianAndSlowest(times), nil
}

// withParam adds a parameter, which may be empty, to a URL.
func withParam(url, param string) string {
	switch {
	case param == "":
		return url
	case strings.Contains(url, "?"):
		return url + "&" + param
	}
	return url + "?" + param
}

// watchedID is an id for which three nodes compete.
type watchedID struct {
	set *replicaSet

	mu    sync.Mutex
	start childStart // the last one
}

type childStart struct {
	at      time.Time
	replica *replica
	lease   highlander.LeaseInfo
}

// watchID starts three nodes in an empty set. It returns when the child runs and a node is next.
func watchID(set *replicaSet) (*watchedID, error) {
	w, id := &watchedID{set: set}, newIDs(1)[0]
	for range 3 {
		r, err := set.add()
		if err != nil {
			return nil, err
		}
		r.serve(id, highlander.ServiceFunc(func(ctx context.Context) error {
			lease, _ := highlander.FromContext(ctx) // every child has one
			w.mu.Lock()
			w.start = childStart{time.Now(), r, lease}
			w.mu.Unlock()
			return r.idle(ctx)
		}))
	}
	return w, set.await("a child and a next node", func() bool {
		holder, err := set.replicas[0].Lookup(set.ctx, id)
		return err == nil && holder.Next != "" && set.running() == 1
	})
}

func (w *watchedID) last() childStart {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.start
}

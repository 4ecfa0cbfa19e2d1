package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

const deployReplicas = 5

// landing returns a figure: on which of three nodes so many ids run, and where those of the
// first node go when it stops.
func landing(ids int, spread bool) figure {
	return func(ctx context.Context, s *server) (string, error) {
		set := newReplicaSet(ctx, s)
		defer set.close()
		var opts []highlander.Option
		if spread {
			opts = append(opts, highlander.WithSpread())
		}
		begin := time.Now()
		if err := set.fill(newIDs(ids), opts...); err != nil {
			return "", err
		}
		text := describeCounts(set.replicas)

		if spread {
			err := set.await("the ids to spread", func() bool {
				counts := countsOf(set.replicas)
				return set.running() == ids && slices.Max(counts)-slices.Min(counts) <= ids/100
			})
			if err != nil {
				return "", err
			}
			took := time.Since(begin).Round(time.Second)
			retry.Sleep(set.ctx, settleTime)
			text = fmt.Sprintf("%s, within 1 %% after %v, with %d moves", describeCounts(set.replicas), took, set.starts.Load()-int64(ids))
		}

		set.replicas[0].stop()
		err := set.await("all children to run again", func() bool { return set.running() == ids })
		return text + "; when the first stops: " + describeCounts(set.replicas[1:]), err
	}
}

func countsOf(replicas []*replica) (counts []int) {
	for _, r := range replicas {
		counts = append(counts, int(r.running.Load()))
	}
	return counts
}

func describeCounts(replicas []*replica) string {
	var counts []string
	for _, count := range countsOf(replicas) {
		counts = append(counts, strconv.Itoa(count))
	}
	return strings.Join(counts, " / ")
}

// withOptions returns a peer that is the library with options.
func withOptions(opts ...highlander.Option) fleet.Peer {
	return func(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
		cluster, err := openNode(ctx, url, id)
		if err != nil {
			return err
		}
		defer func() { _ = cluster.Close() }()
		return highlander.Wrap(cluster, highlander.ChildSpec{ID: id, Service: child}, append(opts, highlander.WithLogger(quiet))...).Serve(ctx)
	}
}

// rollingDeploy returns a figure: how often the child moves while each of five processes, the
// oldest first, is replaced by a new one that starts a second before it stops.
func rollingDeploy(peer string) figure {
	return func(ctx context.Context, s *server) (string, error) {
		f, id := fleet.New(fleet.Setup{URL: s.url, Peer: peer}), newIDs(1)[0]
		defer f.Close()
		var holder *fleet.Node
		moves := -1
		for i := range 2 * deployReplicas {
			if err := f.Fill(ctx, len(f.Nodes)+1, id); err != nil {
				return "", err
			}
			if err := f.During(ctx, time.Second); err != nil {
				return "", err
			}
			if i >= deployReplicas {
				f.Stop(f.Nodes[0])
			}
			next, err := f.AwaitHolder(ctx, id)
			if err != nil {
				return "", err
			}
			if next != holder {
				holder = next
				moves++
			}
		}
		return strconv.Itoa(moves), nil
	}
}

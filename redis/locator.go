package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"highlander/internal/retry"
)

// answerGrace is how long a search waits for the other hosts once one has named a primary.
// Tests change it.
var answerGrace = 200 * time.Millisecond

// sentinelPollInterval is how often a Sentinel is asked whether the primary is still the same.
const sentinelPollInterval = time.Second

// locator finds the primary that has the records, whatever the hosts of the URL turn out to be.
//
// All records and their channel are on one server, so a plain client for that server is enough.
// The Sentinel and Cluster clients of go-redis would leave the subscription on the old primary
// after a fail-over, and wait for hung hosts one after another.
type locator struct {
	*config
	searching chan struct{} // has room for one, and so locks the fields below

	last    location      // the result of the last search
	primary *redis.Client // for last.primary; nil before the first search has succeeded
}

func newLocator(c *config) *locator { return &locator{config: c, searching: make(chan struct{}, 1)} }

func (l *locator) connect(ctx context.Context) (redis.UniversalClient, error) {
	_, client, err := l.locate(ctx, true)
	if err != nil {
		return nil, err
	}
	return client, nil
}

// locate returns where the primary is, and its client. It searches anew if asked to, unless
// the server is standalone.
func (l *locator) locate(ctx context.Context, anew bool) (location, *redis.Client, error) {
	select {
	case l.searching <- struct{}{}:
		defer func() { <-l.searching }()
	case <-ctx.Done():
		return location{}, nil, context.Cause(ctx)
	}
	if l.primary != nil && (!anew || l.last.mode == standaloneMode) {
		return l.last, l.primary, nil
	}

	found, err := l.search(ctx)
	if err != nil {
		return location{}, nil, err
	}
	if found.primary != l.last.primary {
		_ = l.close() // requests to the old primary fail now
		l.primary = redis.NewClient(l.options(found.primary))
	}
	// A Sentinel that has just started knows no others yet.
	if len(found.peers) == 0 {
		found.peers = l.last.peers
	}
	l.last = found
	return found, l.primary, nil
}

// search asks all known hosts at once, and returns the primary that most of them name: one that
// was cut off or has just restarted may still name the old one.
func (l *locator) search(ctx context.Context) (location, error) {
	hosts := slices.Clone(l.hosts)
	for _, peer := range l.last.peers {
		if !slices.Contains(hosts, peer) {
			hosts = append(hosts, peer)
		}
	}

	type answer struct {
		location
		err error
	}
	answers := make(chan answer, len(hosts))
	asking, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, host := range hosts {
		running.Go(func() {
			found, err := l.ask(asking, host)
			answers <- answer{found, err}
		})
	}

	var best location
	var failure error
	votes := map[string]int{}
	for range hosts {
		a := <-answers
		if a.err != nil {
			// A host that cannot be reached says less about what is wrong than one that refuses.
			if failure == nil || isNetworkError(failure) {
				failure = a.err
			}
			continue
		}
		if len(votes) == 0 {
			grace := time.AfterFunc(answerGrace, stop)
			defer grace.Stop()
		}
		if votes[a.primary]++; votes[a.primary] > votes[best.primary] {
			best = a.location
		}
	}
	if len(votes) == 0 {
		return location{}, cmp.Or(context.Cause(ctx), failure)
	}
	return best, nil
}

// awaitMove searches again after each failed write, and when a Sentinel no longer confirms the
// primary: after SENTINEL FAILOVER the old one accepts writes for several seconds more. A node
// of a Redis Cluster refuses them by itself.
func (l *locator) awaitMove(ctx context.Context, client redis.UniversalClient, failed <-chan struct{}) error {
	for anew := false; ; anew = true {
		at, current, err := l.locate(ctx, anew)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil: // the primary may work on while its Sentinels are down
			retry.Sleep(ctx, sentinelPollInterval)
		case current != client:
			return fmt.Errorf("the primary has changed to %s", at.primary)
		case at.mode == sentinelMode:
			l.pollSentinel(ctx, at, failed)
		default:
			select {
			case <-failed:
			case <-ctx.Done():
			}
		}
	}
}

// pollSentinel returns when the Sentinel that named the primary no longer does, when a write has
// failed, or when ctx is done.
func (l *locator) pollSentinel(ctx context.Context, at location, failed <-chan struct{}) {
	sentinel, hangUp := l.dialHost(ctx, at.informant, at.login)
	defer hangUp()
	ticker := time.NewTicker(sentinelPollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-failed:
			return
		case <-ctx.Done():
			return
		}
		if primary, err := primaryByName(ctx, sentinel, at.masterName); err != nil || primary != at.primary {
			return
		}
	}
}

// options returns the settings of a client for a server.
func (l *locator) options(addr string) *redis.Options {
	o := l.client
	o.Addr = addr
	if !slices.Contains(l.hosts, addr) {
		o.Network = "tcp" // a Sentinel may be reached by a socket, but announces an address
	}
	if o.TLSConfig != nil {
		// Servers mostly announce IP addresses, and certificates mostly have names. For an
		// address, the name of the first host stays, as it does in go-redis.
		o.TLSConfig = o.TLSConfig.Clone()
		if host, _, _ := net.SplitHostPort(addr); !isIP(host) || isIP(o.TLSConfig.ServerName) {
			o.TLSConfig.ServerName = host
		}
	}
	return &o
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

func isNetworkError(err error) bool {
	var network net.Error
	return errors.As(err, &network)
}

func (l *locator) close() error {
	if l.primary == nil {
		return nil
	}
	return l.primary.Close()
}

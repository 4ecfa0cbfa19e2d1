package redis

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"highlander/internal/base/retry"
)

// sentinelPollInterval is how often the Sentinels are asked whether the primary is still the same.
const sentinelPollInterval = time.Second

// maxSearchInterval limits the pause between searches while most Sentinels do not answer.
const maxSearchInterval = 8 * time.Second

// locator finds the primary that has the records, whatever the hosts of the URL turn out to be.
//
// All records and their channel are on one server, so a plain client for that server is enough.
// The Sentinel and Cluster clients of go-redis would leave the subscription on the old primary
// after a fail-over, and wait for hung hosts one after another.
type locator struct {
	*config
	log       *slog.Logger
	silent    atomic.Pointer[redis.Client] // the last client whose server did not answer
	sentinel  atomic.Bool                  // whether the hosts have turned out to be Sentinels
	searching chan struct{}                // has room for one, and so locks the fields below

	last    survey        // the result of the last search
	primary *redis.Client // for last.primary; nil before the first search has succeeded
	warning string        // the last one about the Sentinels; "" while they agree
}

func newLocator(c *config, log *slog.Logger) *locator {
	return &locator{config: c, log: log, searching: make(chan struct{}, 1)}
}

// searchKind says how much time locate may spend on a search.
type searchKind int

const (
	noSearch       searchKind = iota // the last result will do
	quickSearch                      // a Watch is waiting, so the first answers will do
	thoroughSearch                   // it waits for a majority of the Sentinels, or for their timeouts
)

func (l *locator) connect(ctx context.Context) (redis.UniversalClient, error) {
	_, client, err := l.locate(ctx, quickSearch)
	if err != nil {
		return nil, err
	}
	return client, nil
}

func (l *locator) distrust(client redis.UniversalClient) {
	if client, ok := client.(*redis.Client); ok {
		l.silent.Store(client)
	}
}

func (l *locator) usesSentinel() bool { return l.sentinel.Load() }

// locate returns where the primary is, and its client. A standalone server is searched again only
// after it was silent.
func (l *locator) locate(ctx context.Context, kind searchKind) (survey, *redis.Client, error) {
	select {
	case l.searching <- struct{}{}:
		defer func() { <-l.searching }()
	case <-ctx.Done():
		return survey{}, nil, context.Cause(ctx)
	}
	// Each idle connection to a server that has vanished would cost a timeout.
	needsClient := l.primary == nil || (kind == quickSearch && l.silent.Load() == l.primary)
	if !needsClient && (kind == noSearch || l.last.mode == standaloneMode) {
		return l.last, l.primary, nil
	}

	found, err := l.search(ctx, kind)
	if l.shouldStay(ctx, found) {
		found.location, err = l.last.location, nil
	}
	if ctx.Err() != nil { // answers may be missing
		return survey{}, nil, context.Cause(ctx)
	}
	if err != nil {
		return survey{}, nil, err
	}

	if needsClient || found.primary != l.last.primary {
		_ = l.close() // requests to the old primary fail now
		l.primary = redis.NewClient(l.options(found.primary, l.primaryLogin))
	}
	l.last = found
	l.sentinel.Store(found.mode == sentinelMode)
	if found.mode == sentinelMode && (kind == thoroughSearch || found.hasMajority()) {
		l.reportSentinels(found)
	}
	return found, l.primary, nil
}

// shouldStay reports whether the present primary is better than the result of a search. Sentinels
// that are down, or a minority that knows of no later fail-over, are no reason to leave a server
// that is still a primary.
func (l *locator) shouldStay(ctx context.Context, found survey) bool {
	if l.last.mode != sentinelMode || found.primary == l.last.primary || found.hasMajority() || found.epoch > l.last.epoch {
		return false
	}
	hello := redis.NewMapStringInterfaceCmd(ctx, "hello")
	client := l.primary
	err := call(ctx, func() error { return client.Process(ctx, hello) })
	return err == nil && hello.Val()["role"] == "master"
}

// reportSentinels logs when the Sentinels begin or cease to disagree, or to lack a majority.
func (l *locator) reportSentinels(s survey) {
	var warning string
	switch {
	case s.votesFor(s.primary) < len(s.votes) && s.hasMajority():
		warning = "the Sentinels disagree about the primary; following the majority. If this lasts, check the network between them"
	case s.votesFor(s.primary) < len(s.votes):
		warning = "the Sentinels disagree about the primary, and no majority answers; check that this node reaches all of them"
	case !s.hasMajority():
		warning = "no majority of the Sentinels answers, so this node may miss a fail-over; check that it reaches all of them"
	}

	switch warning {
	case l.warning:
	case "":
		l.log.Info("the Sentinels agree about the primary again", "primary", s.primary)
	default:
		l.log.Warn(warning, "primary", s.primary, "votes", s.votesFor(s.primary), "answered", len(s.votes), "known", s.voters)
	}
	l.warning = warning
}

// awaitMove searches again after each failed write, and when a Sentinel changes its answer: the old
// primary may go on accepting writes. A node of a Redis Cluster refuses them by itself.
func (l *locator) awaitMove(ctx context.Context, client redis.UniversalClient, failed <-chan struct{}) error {
	backoff := retry.Backoff{First: sentinelPollInterval, Max: maxSearchInterval}
	for kind := noSearch; ; kind = thoroughSearch {
		at, current, err := l.locate(ctx, kind)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			retry.Sleep(ctx, sentinelPollInterval)
		case current != client:
			return fmt.Errorf("the primary has changed to %s", at.primary)
		case at.mode != sentinelMode:
			l.awaitHint(ctx, nil, failed, nil)
		case at.hasMajority():
			// A fail-over needs a majority too, so one of these Sentinels will know of it.
			backoff.Reset()
			l.awaitHint(ctx, at.votes, failed, nil)
		default:
			l.awaitHint(ctx, at.votes, failed, time.After(backoff.Next()))
		}
	}
}

// awaitHint returns when a Sentinel no longer confirms its vote, when a write has failed, at the
// timeout, or when ctx is done.
func (l *locator) awaitHint(ctx context.Context, votes []location, failed <-chan struct{}, timeout <-chan time.Time) {
	ctx, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer stop()
	for _, vote := range votes {
		polling.Go(func() {
			l.pollSentinel(ctx, vote)
			stop()
		})
	}

	select {
	case <-failed:
	case <-timeout:
	case <-ctx.Done():
	}
}

// pollSentinel returns when a Sentinel no longer gives the same answer, or when ctx is done.
func (l *locator) pollSentinel(ctx context.Context, vote location) {
	sentinel, hangUp := l.dialHost(ctx, vote.informant, vote.login)
	defer hangUp()
	for retry.Sleep(ctx, sentinelPollInterval) {
		if primary, err := primaryByName(ctx, sentinel, vote.masterName); err != nil || primary != vote.primary {
			return
		}
	}
}

func (l *locator) close() error {
	if l.primary == nil {
		return nil
	}
	return l.primary.Close()
}
